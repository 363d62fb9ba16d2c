package infra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// reconcileDeployment observes a deployment, decides, writes the status, and applies the actions. It
// returns the time of the next reconcile, or zero for no requeue.
func (r *reconciler) reconcileDeployment(ctx context.Context, k Key) (time.Time, error) {
	d := r.cache.Deployment(k)
	if d == nil {
		return time.Time{}, nil // reconcileContract cleans up its ComputeContracts
	}
	o, err := r.observe(ctx, k, d)
	if err != nil {
		return time.Time{}, err
	}
	decision := lifecycle.Decide(o)
	if query := lifecycle.EvidenceQuery(o, &decision); query != nil {
		// If this call fails, new guests are not requested, but existing guests can still be
		// released.
		o.Evidence, o.EvidenceErr = r.api.Evidence(ctx, k.Workspace, d.Spec.Record.RepoRef.Name, *query)
		decision = lifecycle.Decide(o)
	}
	gatewayURL := r.gatewayURL
	if k.Workspace != framework.DefaultWorkspace { // The gateway serves no other workspace.
		gatewayURL = ""
	}
	if d.Status.GatewayURL != gatewayURL {
		decision.Status.GatewayURL, decision.Changed = gatewayURL, true
	}
	r.reportTCPRoutes(k, d, &decision)
	if d.Spec.Record != nil && d.Status.EndedAt == nil && decision.Status.EndReason == v1alpha1.EndedDeadline {
		if err := r.checkExtension(ctx, k, d.Status.ExpiresAt.Time); err != nil {
			return time.Time{}, err
		}
	}
	d, err = r.confirm(ctx, k, d, &decision)
	if err != nil {
		return time.Time{}, err
	}
	if err := r.applyAll(ctx, k, d, decision.Actions); err != nil {
		return time.Time{}, err
	}
	if o.EvidenceErr != nil {
		return time.Time{}, fmt.Errorf("check the executor claim and the awards: %w", o.EvidenceErr)
	}
	return decision.RequeueAt, nil
}

// applyAll applies the actions, and records any refusals by the API server in the status. An action
// can fail, for example by exceeding a quota. The actions for other contracts still run after a
// failure. Only the deletion of the deployment is skipped.
func (r *reconciler) applyAll(ctx context.Context, k Key, d *lifecycle.Deployment, actions []lifecycle.Action) error {
	var errs []error
	var refusals []lifecycle.Refusal
	for i := range actions {
		a := &actions[i]
		if len(errs) > 0 && (a.Do == lifecycle.RemoveFinalizer || a.Do == lifecycle.End) {
			continue
		}
		if err := r.apply(ctx, k, d, a); err != nil {
			errs = append(errs, fmt.Errorf("%s %s: %w", a.Do, a.Name, d.Redact(err))) // it is logged
			refusals = append(refusals, refusalsOf(a.Do, a.Contract, err)...)
		}
	}
	return errors.Join(append(errs, r.reportRefusals(ctx, k, d, refusals))...)
}

// reportRefusals writes the refusals to the deployment's status, unless the status already contains
// them.
func (r *reconciler) reportRefusals(ctx context.Context, k Key, d *lifecycle.Deployment, refusals []lifecycle.Refusal) error {
	status, changed := lifecycle.Refuse(d, refusals, r.clock.Now())
	if !changed {
		return nil
	}
	next := *d
	next.Status = status
	written, err := r.api.UpdateStatus(ctx, &next)
	if err != nil {
		return fmt.Errorf("update status: %w", err)
	}
	r.report(ctx, k, d, written)
	return nil
}

// confirm adds the finalizer if necessary, and writes the status from the decision. If the status
// is unchanged, confirm normally skips the write. It still writes the status if an action requires
// proof that the deployment is current.
func (r *reconciler) confirm(ctx context.Context, k Key, d *lifecycle.Deployment, decision *lifecycle.Decision) (*lifecycle.Deployment, error) {
	held := d
	if decision.AddFinalizer {
		var err error
		if held, err = r.api.AddFinalizer(ctx, d); err != nil {
			// The finalizer could not be added, so write only the conditions of the decided status,
			// and leave the rest of the status unchanged.
			reported := *d
			reported.Status.Conditions = decision.Status.Conditions
			return nil, errors.Join(fmt.Errorf("add finalizer: %w", err), r.reportRefusals(ctx, k, &reported, refusalsOf(lifecycle.AddFinalizer, "", err)))
		}
	}
	next := *held
	switch {
	case decision.Changed:
		next.Status = decision.Status
	case !slices.ContainsFunc(decision.Actions, func(a lifecycle.Action) bool { return a.Confirm }):
		return held, nil
	}
	written, err := r.api.UpdateStatus(ctx, &next)
	if err != nil {
		return nil, fmt.Errorf("update status: %w", err)
	}
	if decision.Changed {
		r.report(ctx, k, d, written)
	}
	return written, nil
}

// apply performs one action.
func (r *reconciler) apply(ctx context.Context, k Key, d *lifecycle.Deployment, a *lifecycle.Action) error {
	switch a.Do {
	case lifecycle.Create:
		return r.api.Create(ctx, d, a)
	case lifecycle.Release:
		return framework.IgnoreGone(r.api.Release(ctx, k.Workspace, a.Name, a.UID))
	case lifecycle.SetPower:
		return framework.IgnoreGone(r.api.SetPower(ctx, k.Workspace, a.Name, a.UID, a.Power))
	case lifecycle.SetBaseline:
		return framework.IgnoreGone(r.api.SetBaseline(ctx, k.Workspace, a.Name, a.UID, a.Baseline))
	case lifecycle.SetData:
		return framework.IgnoreGone(r.api.SetData(ctx, a.Seen, a.Edited))
	case lifecycle.RequestProbe:
		return framework.IgnoreGone(r.api.SetConditions(ctx, a.Seen, a.Conditions))
	case lifecycle.Delete:
		return framework.IgnoreGone(r.api.Delete(ctx, k.Workspace, a.Name, a.UID))
	case lifecycle.Forget:
		return framework.IgnoreGone(r.api.RemoveContractFinalizer(ctx, a.Seen))
	case lifecycle.RemoveFinalizer:
		return framework.IgnoreGone(r.api.RemoveFinalizer(ctx, d))
	case lifecycle.End:
		return r.end(ctx, k, d)
	}
	return fmt.Errorf("unknown action %q", a.Do)
}

// end deletes a deployment that has ended. The deletion is forbidden if the deployment's record
// belongs to another party. The deployment then remains until its record or its collection is
// deleted. The controller retries the deletion when the AtprotoRepo's access changes.
func (r *reconciler) end(ctx context.Context, k Key, d *lifecycle.Deployment) error {
	err := r.api.DeleteDeployment(ctx, d)
	if d.Spec.Record != nil && apierrors.IsForbidden(err) {
		klog.FromContext(ctx).V(1).Info("Keeping an ended deployment whose record cannot be deleted", "kind", k.Kind, "object", klog.KObj(k), "err", err)
		return nil
	}
	return framework.IgnoreGone(err)
}
