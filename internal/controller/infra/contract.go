package infra

import (
	"context"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// reconcileContract handles the end of a ComputeContract's life:
//   - It withdraws an unwanted ComputeContract that no controller has claimed.
//   - It releases a ComputeContract that is being deleted.
//   - It deletes a finished ComputeContract after its TTL.
func (r *reconciler) reconcileContract(ctx context.Context, k Key) (time.Time, error) {
	cc := r.cache.Contract(k)
	if cc == nil {
		return time.Time{}, nil
	}
	if done, err := r.api.Disown(ctx, cc); done || err != nil {
		return time.Time{}, framework.IgnoreGone(err) // the update enqueues the contract
	}
	holder, err := r.holder(ctx, cc)
	if err != nil {
		return time.Time{}, err
	}
	verb, at := lifecycle.DecideContract(cc, holder, r.clock.Now())
	switch verb {
	case lifecycle.Withdraw:
		err = r.api.Withdraw(ctx, cc)
	case lifecycle.Return:
		err = r.api.Release(ctx, k.Workspace, cc.Name, cc.UID)
	case lifecycle.Remove:
		err = r.api.Delete(ctx, k.Workspace, cc.Name, cc.UID)
	case lifecycle.Free:
		err = r.api.RemoveContractFinalizer(ctx, cc)
	default:
		return at, r.syncWorkspaceCondition(ctx, k, cc)
	}
	if err = framework.IgnoreGone(err); err != nil {
		return time.Time{}, fmt.Errorf("%s: %w", verb, err)
	}
	return at, nil
}

// syncWorkspaceCondition updates a ComputeContract's WorkspaceBound condition. It runs only if the
// ComputeContract needs no other action, so that the update cannot delay a release.
func (r *reconciler) syncWorkspaceCondition(ctx context.Context, k Key, cc *v1alpha1.ComputeContract) error {
	conditions, changed := lifecycle.ContractConditions(cc, r.workspace(k.Workspace), r.clock.Now())
	if !changed {
		return nil
	}
	if err := framework.IgnoreGone(r.api.SetConditions(ctx, cc, conditions)); err != nil {
		return fmt.Errorf("update conditions: %w", err)
	}
	return nil
}

// holder returns the state of a ComputeContract's owner. It confirms a missing owner with a live read.
func (r *reconciler) holder(ctx context.Context, cc *v1alpha1.ComputeContract) (lifecycle.Holder, error) {
	ref := lifecycle.OwnerOf(cc)
	if ref == nil {
		return lifecycle.HolderNone, nil
	}
	k := Key{ref.Kind, framework.WorkspaceOf(cc), ref.Name}
	d := r.cache.Deployment(k)
	if d == nil || d.UID != ref.UID {
		var err error
		d, err = r.api.Deployment(ctx, k)
		switch {
		case framework.IsGone(err):
			return lifecycle.HolderGone, nil
		case err != nil:
			return 0, fmt.Errorf("%s: %w", k, err)
		case d.UID != ref.UID:
			return lifecycle.HolderGone, nil
		}
	}
	return lifecycle.HolderOf(d, cc), nil
}
