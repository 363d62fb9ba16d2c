package hosting

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/hosting/decision"
	"socialweb.computer/infra-apiserver/internal/util/errorlog"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// maxRounds limits the iterations under one lease. Each provider call takes two iterations: one to
// make the call and one to observe the result.
const maxRounds = 10

// Reconciler reconciles ManagedDeployments. All durable state is in the deployments' status and in
// the providers' ledgers.
type Reconciler struct {
	api       API
	cached    func(Key) *v1alpha1.ManagedDeployment
	keys      iter.Seq[Key]
	providers map[string]provider.Provider
	host      string
	clock     clock.PassiveClock
	leases    *leaseManager
	retries   *retryTracker
	guestLog  guestLog
	failures  errorlog.Log
	applying  sync.Map // from Key to applyCall
	// usageIntervals belongs to the only worker that measures disks.
	usageIntervals map[Key]time.Duration
}

// NewReconciler returns the Reconciler of a host. The arguments "cached" and "keys" provide access
// to a cache of the deployments, which may be stale. For a deployment that does not exist, cached()
// returns nil.
func NewReconciler(api API, cached func(Key) *v1alpha1.ManagedDeployment, keys iter.Seq[Key], providers map[string]provider.Provider, host string, c clock.PassiveClock) *Reconciler {
	return &Reconciler{
		api: api, cached: cached, keys: keys, providers: providers, host: host, clock: c,
		leases: &leaseManager{api: api, holder: holder(host), host: host}, retries: newRetryTracker(), usageIntervals: map[Key]time.Duration{},
	}
}

// Reconcile moves a deployment toward its spec. It acquires a lease only for provider calls, and
// skips the status write if the status is unchanged.
func (r *Reconciler) Reconcile(ctx context.Context, k Key) (time.Time, error) {
	d := r.cached(k)
	if d == nil {
		r.retries.forget(k)
		return time.Time{}, nil
	}
	p := r.providers[d.Spec.Provider]
	if p == nil {
		return r.reconcileWithoutProvider(ctx, k, d)
	}
	o, err := r.observe(ctx, k, d, p)
	if err != nil {
		return time.Time{}, err
	}
	if decision.StoreBehind(o) {
		// The ledger is newer than the cached deployment. Either the store was restored from a
		// backup, or the cache is stale. Read the live object to find out which. If the cache is
		// stale, stop here, because the informer will deliver the newer object.
		live, err := r.api.Get(ctx, k)
		if err != nil || live.ResourceVersion != d.ResourceVersion {
			return time.Time{}, framework.IgnoreGone(err)
		}
	}
	next := decision.Decide(o)
	switch next.Do {
	case decision.Wait, decision.Rebuild:
		if d, err = r.updateStatus(ctx, d, &next); err != nil {
			return time.Time{}, err
		}
		return r.finish(ctx, d, o, &next)
	case decision.RemoveFinalizer:
		if !next.Status.KeptUntil.Equal(d.Status.KeptUntil) { // The bidder reads it from the last version.
			if d, err = r.updateStatus(ctx, d, &next); err != nil {
				return time.Time{}, framework.IgnoreGone(err)
			}
		}
		return time.Time{}, r.removeFinalizer(ctx, d)
	}
	var seen int64
	if l := o.Seen.Ledger; l != nil && l.Token > d.Status.FencingToken {
		seen = l.Token
	}
	return r.reconcileWithLease(ctx, k, p, seen)
}

// finish completes a decision that requires no provider call, after its status was written.
func (r *Reconciler) finish(ctx context.Context, d *v1alpha1.ManagedDeployment, o *decision.Observed, next *decision.Decision) (time.Time, error) {
	if next.Do == decision.Rebuild {
		return time.Time{}, r.rebuild(ctx, d, o.Seen.Ledger)
	}
	if next.Status.DiagnosticCode == provider.CodeLedgerMissing && !decision.OnOtherHost(d, r.host) {
		return time.Time{}, provider.ErrStorageUnavailable // retried with backoff
	}
	return next.RequeueAt, nil
}

// removeFinalizer completes the deletion of a deployment whose guests have ended.
func (r *Reconciler) removeFinalizer(ctx context.Context, d *v1alpha1.ManagedDeployment) error {
	err := r.api.RemoveFinalizer(ctx, d)
	if err == nil {
		r.guestLog.finalizerRemoved(ctx, d)
	}
	return framework.IgnoreGone(err)
}

// rebuild replaces a deployment's spec with a spec that matches the plan in the ledger.
func (r *Reconciler) rebuild(ctx context.Context, d *v1alpha1.ManagedDeployment, l *provider.Ledger) error {
	d, plan := d.DeepCopy(), l.Plan
	d.Spec.KeepSeconds, d.Spec.KeptDisk = l.KeepSeconds, l.KeptDisk
	d.Spec.Workloads, d.Spec.SSHAuthorizedKeys = plan.Workloads(), plan.SSHAuthorizedKeys
	plan.Power.CopyTo(&d.Spec)
	if d.Annotations[v1alpha1.AnnotationRebuild] == v1alpha1.RebuildAndResume {
		d.Spec.Paused = false
	}
	delete(d.Annotations, v1alpha1.AnnotationRebuild)
	if err := r.api.Rebuild(ctx, d); err != nil {
		return fmt.Errorf("rebuild from the ledger: %w", err)
	}
	klog.FromContext(ctx).Info("Rebuilt the spec from the provider's ledger", "guests", len(plan.Guests))
	return nil
}

// reconcileWithLease holds the deployment's lease while it runs converge.
func (r *Reconciler) reconcileWithLease(ctx context.Context, k Key, p provider.Provider, seen int64) (time.Time, error) {
	held, term, err := r.leases.acquire(ctx, k, seen)
	if err != nil {
		return time.Time{}, framework.IgnoreGone(err)
	}
	defer term.release(ctx)
	at, err := r.converge(held, k, p, term.token)
	if errors.Is(err, errDeleted) {
		return time.Time{}, nil // The deletion has enqueued the deployment.
	}
	if lost := context.Cause(held); err != nil && errors.Is(lost, errLeaseLost) {
		return time.Time{}, lost
	}
	return at, err
}

// converge observes, decides and applies until no further provider call is needed.
func (r *Reconciler) converge(ctx context.Context, k Key, p provider.Provider, token int64) (time.Time, error) {
	d, err := r.api.Get(ctx, k)
	if err != nil {
		return time.Time{}, framework.IgnoreGone(err)
	}
	for range maxRounds {
		if d.Status.FencingToken != token {
			return time.Time{}, errLeaseLost
		}
		o, err := r.observe(ctx, k, d, p)
		if err != nil {
			return time.Time{}, err
		}
		next := decision.Decide(o)
		written, err := r.updateStatus(ctx, d, &next)
		if apierrors.IsConflict(err) { // the object changed, so observe it again
			d, err = r.api.Get(ctx, k)
			if err != nil {
				return time.Time{}, framework.IgnoreGone(err)
			}
			continue
		}
		if err != nil {
			return time.Time{}, err
		}
		d = written
		switch next.Do {
		case decision.Wait, decision.Rebuild:
			return r.finish(ctx, d, o, &next)
		case decision.RemoveFinalizer:
			return time.Time{}, r.removeFinalizer(ctx, d)
		case decision.Apply, decision.Delete, decision.Keep, decision.Undelete:
			if err := r.apply(ctx, k, d, p, &next, token); err != nil {
				return time.Time{}, err
			}
		}
	}
	return time.Time{}, fmt.Errorf("did not converge after %d rounds", maxRounds)
}

// apply calls the provider and records any failure for the status. It returns an error only if the
// reconcile must stop.
func (r *Reconciler) apply(ctx context.Context, k Key, d *v1alpha1.ManagedDeployment, p provider.Provider, next *decision.Decision, token int64) error {
	if next.Do == decision.Apply {
		var done func()
		ctx, done = r.untilDeleted(ctx, k, d.UID)
		defer done()
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := callProvider(ctx, p, deploymentOf(k, d), next, token)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx) // the next reconcile observes the outcome
	case errors.Is(err, provider.ErrStaleToken):
		return provider.ErrStaleToken
	}
	r.retries.record(k, d, err, r.clock.Now())
	r.logProviderCall(ctx, k, next.Do, err)
	return nil
}

// callProvider makes the call that a decision names.
func callProvider(ctx context.Context, p provider.Provider, d *provider.Deployment, next *decision.Decision, token int64) error {
	keeper, isKeeper := p.(provider.Keeper)
	switch {
	case next.Do == decision.Delete:
		return p.Delete(ctx, d.Ref, token)
	case next.Do == decision.Apply:
		plan, err := p.Plan(d)
		if err != nil {
			return err
		}
		return p.Apply(ctx, d, plan, token)
	case !isKeeper:
		return provider.Refuse(provider.CodeDiskNotKept, errors.New("the provider cannot keep disks"))
	case next.Do == decision.Keep:
		return keeper.Keep(ctx, d.Ref, token, next.KeepUntil)
	}
	return keeper.Undelete(ctx, d, token)
}

// logProviderCall logs the result of a call.
func (r *Reconciler) logProviderCall(ctx context.Context, k Key, do decision.Verb, err error) {
	log := klog.FromContext(ctx)
	if err == nil {
		log.V(1).Info("Provider call succeeded", "do", do)
	}
	if isPending(err) {
		log.V(1).Info("Provider call is pending", "do", do, "progress", err)
		return
	}
	code, _ := provider.CodeOf(err)
	r.failures.Report(ctx, err, "Provider call failed", k, "do", do, "code", code)
}

// updateStatus writes the decided status if it has changed.
func (r *Reconciler) updateStatus(ctx context.Context, d *v1alpha1.ManagedDeployment, next *decision.Decision) (*v1alpha1.ManagedDeployment, error) {
	if !next.Changed {
		return d, nil
	}
	changed := *d
	changed.Status = next.Status
	written, err := r.api.UpdateStatus(ctx, &changed)
	if err != nil {
		return nil, fmt.Errorf("update status: %w", err)
	}
	if d.Status.Phase != written.Status.Phase {
		klog.FromContext(ctx).Info("Phase changed", "from", d.Status.Phase, "to", written.Status.Phase, "code", written.Status.DiagnosticCode)
	}
	r.guestLog.statusWritten(ctx, d, written)
	return written, nil
}
