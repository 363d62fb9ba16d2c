package hosting

import (
	"context"
	"errors"
	"time"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/hosting/decision"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// errObserveFailed replaces the provider's error, which is logged only once.
var errObserveFailed = errors.New("failed to get guest status from the provider")

func deploymentOf(k Key, d *v1alpha1.ManagedDeployment) *provider.Deployment {
	return &provider.Deployment{
		Ref:        provider.Ref{Workspace: k.Workspace, Name: k.Name, Tenant: d.Spec.Tenant, Region: d.Spec.Region, Identity: d.Spec.Identity},
		Generation: d.Generation, Spec: &d.Spec,
	}
}

// observe collects the inputs of a decision.
func (r *Reconciler) observe(ctx context.Context, k Key, d *v1alpha1.ManagedDeployment, p provider.Provider) (*decision.Observed, error) {
	o := &decision.Observed{Deployment: d, Host: r.host, OwnDisk: p.OwnDisk(), Now: r.clock.Now()}
	_, o.Keeper = p.(provider.Keeper)
	o.Failed, o.NotBefore = r.retries.failed(k, d)
	o.Since = r.retries.since(k, d, o.Now)
	desired := deploymentOf(k, d)
	plan, err := p.Plan(desired)
	if err == nil {
		o.Fingerprint, err = provider.Fingerprint(plan)
	}
	o.Refused = err
	r.failures.Report(ctx, err, "Provider rejected the spec", k)
	if decision.OnOtherHost(d, r.host) {
		o.Seen = &provider.Observed{}
		return o, nil
	}
	o.Seen, err = p.Observe(ctx, desired.Ref)
	if err == nil && o.Seen.Ledger == nil && o.OwnDisk && !decision.ExpectsLedger(d) {
		err = r.checkStorage(ctx, d.Spec.Provider, p)
	}
	r.failures.Report(ctx, err, "Provider failed to observe the guests", k)
	switch {
	case errors.Is(err, provider.ErrStorageUnavailable):
		o.Seen, o.StorageUnavailable = &provider.Observed{}, true
	case err != nil:
		return nil, errObserveFailed
	}
	return o, nil
}

// checkStorage detects whether the volume for the guests' disks is unmounted. It returns
// ErrStorageUnavailable if the store lists guests on this host, but none of them has a ledger.
//
// The provider cannot detect this itself, because an empty mount point looks like a new directory.
// If the provider created a disk there, mounting the volume later would hide that disk.
func (r *Reconciler) checkStorage(ctx context.Context, name string, p provider.Provider) error {
	var missing error
	for k := range r.keys {
		d := r.cached(k)
		if d == nil || d.Spec.Provider != name || d.Status.Host != r.host || len(d.Status.Guests) == 0 {
			continue
		}
		seen, err := p.Observe(ctx, deploymentOf(k, d).Ref)
		if err != nil {
			continue // one unreadable ledger must not block other deployments
		}
		if seen.Ledger != nil {
			return nil
		}
		missing = provider.ErrStorageUnavailable
	}
	return missing
}

// reconcileWithoutProvider reconciles a deployment whose provider this controller does not have.
func (r *Reconciler) reconcileWithoutProvider(ctx context.Context, k Key, d *v1alpha1.ManagedDeployment) (time.Time, error) {
	now := r.clock.Now()
	next := decision.WithoutProvider(&decision.Observed{Deployment: d, Now: now, Since: r.retries.since(k, d, now)})
	if next.Do == decision.RemoveFinalizer {
		return time.Time{}, framework.IgnoreGone(r.api.RemoveFinalizer(ctx, d))
	}
	_, err := r.updateStatus(ctx, d, &next)
	return next.RequeueAt, err
}
