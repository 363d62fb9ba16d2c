package release

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// run holds the state of one release.
type run struct {
	Options

	waiting string               // the last "waiting for" message that was printed
	cause   string               // the last result of causeOfWait
	blocked map[string]*blockage // by the name of the AtprotoRepo
	// abandoned contains the names of the AtprotoRepos to which AbandonGuests applies.
	abandoned map[string]bool
	// leavesGuests is true if this run or an earlier one has given up the guests of an account.
	leavesGuests bool

	mu      sync.Mutex      // guards Out and printed
	printed map[string]bool // the messages that were already printed
}

func newRun(o Options) *run {
	return &run{Options: o, blocked: map[string]*blockage{}, abandoned: map[string]bool{}, printed: map[string]bool{}}
}

// concurrency is the number of objects that are changed in parallel.
const concurrency = 8

// loop runs steps until the workspace has no objects or the timeout expires.
func (r *run) loop(ctx context.Context) error {
	limit, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	ticker := time.NewTicker(r.Poll)
	defer ticker.Stop()
	var left []string
	var last error
	for {
		has, err := r.Server.read(limit, r.Workspace)
		if err == nil {
			if has.count(Resources...) == 0 {
				fmt.Fprintf(r.Out, "workspace %s %s\n", r.Workspace, r.outcome())
				return nil
			}
			left = names(has)
			if back := r.checkStillGone(has); back != nil {
				return back
			}
			if err = r.step(limit, has); errors.Is(err, ErrOrphans) {
				return err
			}
			r.printWaiting(has)
		} else if limit.Err() == nil {
			r.printOnce("workspace "+r.Workspace, "will be checked again: "+err.Error())
		}
		if limit.Err() == nil {
			last = err
		}
		select {
		case <-limit.Done():
			return r.stopped(ctx, left, last)
		case <-ticker.C:
		}
	}
}

// outcome describes a workspace whose objects are gone.
func (r *run) outcome() string {
	if r.leavesGuests {
		return "has no objects left, but any abandoned guests still run"
	}
	return "is released"
}

// stopped returns the error for a release that timed out or was interrupted.
func (r *run) stopped(ctx context.Context, left []string, last error) error {
	why := "not released within " + r.Timeout.String()
	if ctx.Err() != nil {
		why = "interrupted"
	}
	if len(left) > 0 {
		why += "; remaining: " + abbreviate(left)
	}
	if r.waiting != "" {
		why += "; " + r.waiting
	}
	err := errors.New("workspace " + r.Workspace + ": " + why + "; rerun the command to continue")
	return errors.Join(err, last)
}

// checkStillGone returns an error if any object has the condition WorkspaceBound=True. That
// condition means that the workspace binds the APIExport again. An object without the condition is
// ignored, because the controller may not have reconciled a new object yet.
func (r *run) checkStillGone(has objects) error {
	var back []string
	has.each(func(resource string, o *item) {
		if bound(o) == metav1.ConditionTrue && o.DeletionTimestamp == nil {
			back = append(back, title(resource, o))
		}
	}, withBoundCondition...)
	if r.Force || len(back) == 0 {
		return nil
	}
	return fmt.Errorf("%w anymore: %s. The release has stopped; deletions that already started will complete", ErrNotGone, abbreviate(back))
}

// step runs the next step of the release. A failure on one object does not block the other objects,
// but it does block the later steps.
func (r *run) step(ctx context.Context, has objects) error {
	var errs []error
	do := func(f func(context.Context, string, *item) error, of ...string) {
		errs = append(errs, r.all(ctx, has, f, of)...)
	}
	managed := objects{contracts: has[contracts]}
	for _, resource := range []string{infras, ephemerals} {
		managed[resource] = slices.DeleteFunc(slices.Clone(has[resource]), func(o item) bool { return showsUnmanagedGuest(&o) })
	}
	do(r.markReleasing, repos)
	do(r.limitFinalBackup, contracts)
	r.leavesGuests = r.leavesGuests || slices.ContainsFunc(has[repos], func(repo item) bool { return leavesOrphans(&repo) })
	switch {
	case len(errs) > 0:
	case has.count(collections, ephemeralCs) > 0:
		do(r.deleteCollection, collections, ephemeralCs)
	case managed.count(infras, ephemerals, contracts) > 0:
		errs = r.all(ctx, managed, r.deleteDeployment, []string{infras, ephemerals})
		do(r.deleteContract, contracts)
		do(r.abandonContract(has.obstacles()), contracts)
	default:
		return r.finish(ctx, has)
	}
	return errors.Join(errs...)
}

// The method named all calls f for every object of the given resources. The calls run in parallel,
// because each call can block on an unavailable PDS.
func (r *run) all(ctx context.Context, has objects, f func(context.Context, string, *item) error, of []string) []error {
	var errs []error
	var group errgroup.Group
	group.SetLimit(concurrency)
	has.each(func(resource string, o *item) {
		group.Go(func() error {
			err := f(ctx, resource, o)
			if err == nil || ctx.Err() != nil {
				return nil
			}
			r.printOnce(title(resource, o), "will be retried: "+err.Error())
			r.mu.Lock()
			defer r.mu.Unlock()
			errs = append(errs, fmt.Errorf("%s: %w", title(resource, o), err))
			return nil
		})
	}, of...)
	_ = group.Wait() // its functions return nil
	return errs
}

// markReleasing prepares an AtprotoRepo for the release. It stops the automatic import of records
// and adds the releasing annotation. It also allows stale reads, so that objects can be deleted
// even if the PDS is permanently unavailable.
func (r *run) markReleasing(ctx context.Context, resource string, o *item) error {
	if r.abandoned[o.Name] && !leavesOrphans(o) { // A later run must know that guests remain.
		if err := r.leaveOrphans(ctx, o); err != nil {
			return err
		}
	}
	if o.DeletionTimestamp != nil || model.Enabled(o.Annotations[v1alpha1.AnnotationReleasing]) && !o.Spec.Default && o.Spec.StaleReads == v1alpha1.StaleReadsAllow {
		return nil
	}
	change := map[string]any{
		"metadata": map[string]any{"annotations": map[string]any{v1alpha1.AnnotationReleasing: "true"}},
		"spec":     map[string]any{"default": false, "staleReads": v1alpha1.StaleReadsAllow},
	}
	if err := r.Server.patch(ctx, r.Workspace, resource, o, change); err != nil {
		return ignoreStale(err)
	}
	r.printOnce(title(resource, o), "no longer imports records automatically, and allows stale reads")
	return nil
}

// limitFinalBackup marks a ComputeContract with data, so that its release does not wait for a user. Nobody can skip a
// backup in a workspace that is gone.
func (r *run) limitFinalBackup(ctx context.Context, resource string, o *item) error {
	if o.Spec.DataRole == "" || model.Enabled(o.Annotations[v1alpha1.AnnotationReleasing]) {
		return nil
	}
	change := map[string]any{"metadata": map[string]any{"annotations": map[string]any{v1alpha1.AnnotationReleasing: "true"}}}
	return ignoreStale(r.Server.patch(ctx, r.Workspace, resource, o, change))
}

// deleteCollection deletes a collection with the Orphan propagation policy, which keeps the
// collection's objects. A later step sets the deletion policy of those objects to Retain, and then
// deletes them. Their records therefore remain.
func (r *run) deleteCollection(ctx context.Context, resource string, o *item) error {
	if o.DeletionTimestamp != nil {
		return nil
	}
	if err := r.Server.remove(ctx, r.Workspace, resource, o, metav1.DeletePropagationOrphan); err != nil {
		return ignoreStale(err)
	}
	r.printOnce(title(resource, o), "deleted; its objects are kept for now")
	return nil
}

// mayDelete reports whether the release may delete a deployment. Unless Force is set, the
// deployment must have WorkspaceBound=False or already have a deletion timestamp.
func (r *run) mayDelete(o *item) bool {
	return r.Force || o.DeletionTimestamp != nil || bound(o) == metav1.ConditionFalse
}

// awaitsPublication reports whether a deployment's deletion is waiting only for an update of its
// record. Such a deployment has no guests left. The server completes the deletion as soon as the
// record reports that the guests have ended.
func awaitsPublication(o *item) bool {
	return o.DeletionTimestamp != nil && o.Spec.Record != nil && len(o.Status.Requests) == 0 && !slices.ContainsFunc(o.Status.Contracts, hasGuest)
}

// deleteDeployment sets a deployment's deletion policy to Retain and deletes the deployment. The
// delete request has a precondition, so it fails if someone changes the policy between these two
// calls.
func (r *run) deleteDeployment(ctx context.Context, resource string, o *item) error {
	if !r.mayDelete(o) {
		return nil
	}
	skip := o.Spec.Record != nil && (r.SkipPublish || r.abandoned[o.Spec.Record.RepoRef.Name])
	if skip && (o.DeletionTimestamp == nil && len(o.Status.Requests) == 0 || awaitsPublication(o)) {
		at := uri(o)
		if err := r.Server.patch(ctx, r.Workspace, resource, o, map[string]any{"spec": map[string]any{"record": nil}}); err != nil {
			return ignoreStale(err)
		}
		r.printOnce(title(resource, o), "its record "+at+" is kept, and its status may be outdated")
	}
	if o.Spec.Record != nil && o.Spec.Record.DeletionPolicy != v1alpha1.DeletionRetain {
		change := map[string]any{"spec": map[string]any{"record": map[string]any{"deletionPolicy": v1alpha1.DeletionRetain}}}
		if err := r.Server.patch(ctx, r.Workspace, resource, o, change); err != nil {
			return ignoreStale(err)
		}
	}
	if o.DeletionTimestamp != nil {
		return nil
	}
	if err := r.Server.remove(ctx, r.Workspace, resource, o, metav1.DeletePropagationBackground); err != nil {
		return ignoreStale(err)
	}
	what := "marked for deletion once its contracts are released"
	if at := uri(o); at != "" {
		what += "; its record " + at + " is kept"
	}
	r.printOnce(title(resource, o), what)
	return nil
}

// deleteContract deletes a ComputeContract that has no owner. The controller releases its guest
// first.
func (r *run) deleteContract(ctx context.Context, resource string, o *item) error {
	if o.DeletionTimestamp != nil || v1alpha1.ControllerOf(o) != nil {
		return nil
	}
	if err := r.Server.remove(ctx, r.Workspace, resource, o, metav1.DeletePropagationBackground); err != nil {
		return ignoreStale(err)
	}
	r.printOnce(title(resource, o), "marked for deletion once it is released")
	return nil
}

// deleteRepo deletes an AtprotoRepo. The server completes the deletion once no object is bound to
// the AtprotoRepo.
func (r *run) deleteRepo(ctx context.Context, resource string, o *item) error {
	if o.DeletionTimestamp != nil {
		return nil
	}
	if err := r.Server.remove(ctx, r.Workspace, resource, o, metav1.DeletePropagationBackground); err != nil {
		return ignoreStale(err)
	}
	r.printOnce(title(resource, o), "deleted")
	return nil
}

// ignoreStale ignores NotFound and Conflict errors, because the next step reads the object again.
func ignoreStale(err error) error {
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// printOnce prints a message about an object, unless the same message was already printed.
func (r *run) printOnce(what, text string) {
	line := what + ": " + text
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.printed[line] {
		r.printed[line] = true
		fmt.Fprintln(r.Out, line)
	}
}

// printWaiting prints the objects that the release is waiting for, if they have changed.
func (r *run) printWaiting(has objects) {
	var on []string
	has.each(func(resource string, o *item) {
		switch {
		case resource == contracts:
			on = append(on, fmt.Sprintf("%s (%s)", title(resource, o), o.Status.Phase))
		case awaitsPublication(o):
			on = append(on, title(resource, o)+" (its record must report the release; if the PDS is gone for good, use --skip-publish)")
		case o.DeletionTimestamp == nil && !r.Force && bound(o) == "":
			on = append(on, title(resource, o)+" (the controller has not marked its workspace as gone)")
		}
	}, infras, ephemerals, contracts)
	text := ""
	if len(on) > 0 {
		text = "waiting for " + abbreviate(on)
	}
	if text != r.waiting && text != "" {
		fmt.Fprintln(r.Out, text)
	}
	r.waiting = text
	for _, o := range has.obstacles() {
		if !r.abandoned[o.Repo] {
			r.printOnce("workspace "+r.Workspace, o.Explain(r.Workspace))
		}
	}
}

// names returns the kind/name of every object.
func names(has objects) []string {
	var out []string
	has.each(func(resource string, o *item) { out = append(out, title(resource, o)) }, Resources...)
	return slices.Clip(out)
}

func isLabel(s string) bool {
	return len(validation.IsDNS1123Label(s)) == 0 && !strings.Contains(s, ".")
}
