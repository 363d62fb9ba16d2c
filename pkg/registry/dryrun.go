package registry

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"

	"socialweb.computer/infra-apiserver/internal/storage/repostore"
)

// Rehearser is a storage that can predict whether it would reject a write. A dry run only reads
// from the storage, but must return the same errors as a real write.
type Rehearser interface {
	// Rehearse returns the error that writing obj at the given key would cause. It persists
	// nothing, and must not modify either object. The argument "old" is nil for a create request.
	Rehearse(ctx context.Context, key string, obj, old runtime.Object) error
}

// dryRunCheck returns the storage check that runs after all other validation of a dry run. It
// returns nil if the request is not a dry run or the storage is not a Rehearser.
func (r *REST) dryRunCheck(dryRun []string) func(ctx context.Context, obj, old runtime.Object) error {
	s, ok := r.Store.Storage.Storage.(Rehearser)
	if !ok || !dryrun.IsDryRun(dryRun) {
		return nil
	}
	return func(ctx context.Context, obj, old runtime.Object) error {
		key, err := r.keyOf(ctx, obj)
		if err != nil {
			return err
		}
		return s.Rehearse(ctx, key, obj, old)
	}
}

// keyOf returns the storage key of an object.
func (r *REST) keyOf(ctx context.Context, obj runtime.Object) (string, error) {
	name, err := r.Store.ObjectNameFunc(obj)
	if err != nil {
		return "", err
	}
	return r.Store.KeyFunc(ctx, name)
}

// completeDryRun completes "out", which is the response to a dry run. It fills in the fields that
// the storage would set if it really created obj.
func (r *REST) completeDryRun(ctx context.Context, obj, out runtime.Object, dryRun []string) error {
	s, ok := r.Store.Storage.Storage.(repostore.DryRunner)
	if !ok || !dryrun.IsDryRun(dryRun) {
		return nil
	}
	key, err := r.keyOf(ctx, out)
	if err != nil {
		return err
	}
	obj = obj.DeepCopyObject()
	if err := s.Foresee(ctx, key, obj); err != nil {
		return err
	}
	r.kind.SetSpec(out, obj)
	return nil
}

// withDryRunCheck returns a validation function that calls next and then, for a dry run, checks the
// write with the storage.
func (r *REST) withDryRunCheck(next rest.ValidateObjectFunc, dryRun []string) rest.ValidateObjectFunc {
	check := r.dryRunCheck(dryRun)
	if check == nil {
		return next
	}
	return func(ctx context.Context, obj runtime.Object) error {
		if next != nil {
			if err := next(ctx, obj); err != nil {
				return err
			}
		}
		return check(ctx, obj, nil)
	}
}

func (r *REST) withDryRunUpdateCheck(next rest.ValidateObjectUpdateFunc, dryRun []string) rest.ValidateObjectUpdateFunc {
	check := r.dryRunCheck(dryRun)
	if check == nil {
		return next
	}
	return func(ctx context.Context, obj, old runtime.Object) error {
		if next != nil {
			if err := next(ctx, obj, old); err != nil {
				return err
			}
		}
		return check(ctx, obj, old)
	}
}
