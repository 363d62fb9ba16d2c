package registry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/storage/repostore"
)

// Change is an update or a deletion of a stored object. Its objects must not be modified.
type Change struct {
	// Old is the stored object. New is the result of an update, and nil for a deletion.
	Old, New runtime.Object
	// Deletion contains the options of a deletion. It may be nil.
	Deletion *metav1.DeleteOptions
}

// maxGuestWarningBytes limits the total size of a response's warnings about ended guests. If the
// warnings together exceed 4096 characters, the generic API server truncates each of them.
// Truncation would break the commands that the warnings suggest.
const maxGuestWarningBytes = 3000

// addGuestWarnings adds warnings to the response until they reach maxGuestWarningBytes. It never
// truncates a warning. If some warnings do not fit, it replaces them with one warning that states
// the total number of ended guests.
func addGuestWarnings(ctx context.Context, warnings []string) {
	size := 0
	for _, text := range warnings {
		if size += len(text); size > maxGuestWarningBytes {
			warning.AddWarning(ctx, "", fmt.Sprintf("this write ends %d guests in total, and some disks may be deleted permanently; "+
				"to list the disks that are kept, run: kubectl infra undelete", len(warnings)))
			return
		}
		warning.AddWarning(ctx, "", text)
	}
}

// tookEffect reports whether a write that returned err may have been applied.
func tookEffect(err error) bool { return err == nil || apierrors.IsTimeout(err) }

// updateAndWarn runs an update, and warns about the guests that the update ends. It examines the
// updated object and not the request, because the storage can replace the requested declaration
// with a record's declaration.
func (r *REST) updateAndWarn(ctx context.Context, name string, info rest.UpdatedObjectInfo, create rest.ValidateObjectFunc, update rest.ValidateObjectUpdateFunc, forceCreate bool, o *metav1.UpdateOptions) (runtime.Object, bool, error) {
	if r.kind.EndedGuests == nil {
		return r.Store.Update(ctx, name, info, create, update, forceCreate, o)
	}
	var change Change // The change that the last attempt made.
	remember := func(ctx context.Context, obj, old runtime.Object) error {
		change = Change{Old: old, New: obj}
		if update == nil {
			return nil
		}
		return update(ctx, obj, old)
	}
	out, created, err := r.Store.Update(ctx, name, info, create, remember, forceCreate, o)
	if change.Old == nil || created || !tookEffect(err) {
		return out, created, err
	}
	switch {
	case err != nil:
	case dryrun.IsDryRun(o.DryRun):
		if err := r.completeDryRunUpdate(ctx, name, change.New); err != nil {
			return nil, false, err
		}
	default:
		change.New = out
	}
	addGuestWarnings(ctx, r.kind.EndedGuests(ctx, change))
	return out, created, err
}

// completeDryRunUpdate makes the changes to obj that the storage would make if the update were not a dry run.
func (r *REST) completeDryRunUpdate(ctx context.Context, name string, obj runtime.Object) error {
	s, ok := r.Store.Storage.Storage.(repostore.DryRunner)
	if !ok {
		return nil
	}
	key, err := r.Store.KeyFunc(ctx, name)
	if err != nil {
		return err
	}
	return s.Foresee(ctx, key, obj)
}

// Delete implements rest.GracefulDeleter. Delete and DeleteCollection have value receivers, so they
// override the embedded store's methods on both REST and *REST.
func (r REST) Delete(ctx context.Context, name string, validate rest.ValidateObjectFunc, o *metav1.DeleteOptions) (runtime.Object, bool, error) {
	d := deletion{kind: &r.kind, options: o, next: validate}
	out, immediate, err := r.Store.Delete(repostore.ForDeletion(ctx), name, d.validate, o)
	if tookEffect(err) {
		d.warn(ctx)
	}
	return out, immediate, err
}

// DeleteCollection implements rest.CollectionDeleter.
func (r REST) DeleteCollection(ctx context.Context, validate rest.ValidateObjectFunc, o *metav1.DeleteOptions, list *internalversion.ListOptions) (runtime.Object, error) {
	d := deletion{kind: &r.kind, options: o, next: validate}
	defer d.warn(ctx) // An error does not undo the deletions before it.
	return r.Store.DeleteCollection(repostore.ForDeletion(ctx), beforeDeadline(ctx, d.validate), o, list)
}

// beforeDeadline stops the deletion of a collection between two objects when the request has less than a tenth of its time
// left, or less than twice what the slowest object has taken. The error has Retry-After, so client-go repeats the request up to ten times.
func beforeDeadline(ctx context.Context, next rest.ValidateObjectFunc) rest.ValidateObjectFunc {
	deadline, limited := ctx.Deadline()
	var mu sync.Mutex // guards reserve and previous
	reserve, previous := time.Until(deadline)/10, time.Time{}
	return func(ctx context.Context, obj runtime.Object) error {
		mu.Lock()
		if !previous.IsZero() {
			reserve = max(reserve, 2*time.Since(previous))
		}
		previous = time.Now()
		isLate := limited && time.Until(deadline) < reserve
		mu.Unlock()
		if isLate {
			return apierrors.NewTimeoutError("the request had only enough time to delete a part of the collection: repeat it to delete the rest", 1)
		}
		return next(ctx, obj)
	}
}

// deletion collects the warnings of a delete request. It computes an object's warnings in the
// validation step, just before the object is deleted. It cannot do so afterwards, because the
// object's dependents might already be terminating.
type deletion struct {
	kind    *Kind
	options *metav1.DeleteOptions
	next    rest.ValidateObjectFunc

	mu       sync.Mutex          // guards warnings
	warnings map[string][]string // by object name
}

func (d *deletion) validate(ctx context.Context, obj runtime.Object) error {
	if d.next != nil {
		if err := d.next(ctx, obj); err != nil {
			return err
		}
	}
	if d.kind.EndedGuests == nil || mustMeta(obj).GetDeletionTimestamp() != nil {
		return nil
	}
	warnings := d.kind.EndedGuests(ctx, Change{Old: obj, Deletion: d.options})
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.warnings == nil {
		d.warnings = map[string][]string{}
	}
	d.warnings[mustMeta(obj).GetName()] = warnings
	return nil
}

func (d *deletion) warn(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []string
	for _, name := range slices.Sorted(maps.Keys(d.warnings)) {
		all = append(all, d.warnings[name]...)
	}
	addGuestWarnings(ctx, all)
}
