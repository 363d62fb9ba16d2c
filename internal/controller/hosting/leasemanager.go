package hosting

import (
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const (
	// trustMargin is a safety margin for clock drift. The controller treats a lease as expired this
	// long before the server does.
	trustMargin = 3 * time.Second
	// renewalsPerLease is the number of renewals within one lease duration.
	renewalsPerLease = 3
	// renewalPause is the delay before a failed renewal is retried.
	renewalPause = time.Second
	// releaseTimeout is the timeout for releasing a lease.
	releaseTimeout = 5 * time.Second
)

// errLeaseLost means that another controller may now hold the lease.
var errLeaseLost = errors.New("the lease was lost")

// leaseAPI is the client for the lease subresource.
type leaseAPI interface {
	Lease(ctx context.Context, k Key, spec v1alpha1.ManagedDeploymentLeaseSpec) (v1alpha1.ManagedDeploymentLeaseStatus, error)
}

// leaseManager acquires leases.
type leaseManager struct {
	api          leaseAPI
	holder, host string
}

// holder returns a unique name for a controller. The name is only informational.
func holder(host string) string { return host + "_" + string(uuid.NewUUID()) }

// heldLease is a lease that is renewed until it is released.
type heldLease struct {
	token   int64
	manager *leaseManager
	key     Key
	stop    context.CancelFunc
	ended   chan struct{}
}

// acquire gets a lease. The argument named "ledger" is the highest fencing token that the provider
// has seen, and the new lease has a higher token. Use the returned context for all work under the
// lease. The context is canceled before the lease can expire.
func (t *leaseManager) acquire(ctx context.Context, k Key, ledger int64) (context.Context, *heldLease, error) {
	begun := time.Now()
	got, err := t.api.Lease(ctx, k, v1alpha1.ManagedDeploymentLeaseSpec{Holder: t.holder, Host: t.host, LedgerToken: ledger})
	if err != nil {
		return nil, nil, fmt.Errorf("acquire lease: %w", err)
	}
	trusted, lose := context.WithCancelCause(ctx)
	renewing, stop := context.WithCancel(trusted)
	m := &heldLease{token: got.FencingToken, manager: t, key: k, stop: stop, ended: make(chan struct{})}
	go func() {
		defer close(m.ended)
		m.renew(renewing, begun, time.Duration(got.DurationSeconds)*time.Second, lose)
	}()
	return trusted, m, nil
}

// renew renews the lease until ctx is canceled. It counts the lease's duration from the sending of
// each request, not from the arrival of the response. It calls lose() before the lease expires,
// even if a renewal hangs.
func (m *heldLease) renew(ctx context.Context, begun time.Time, lasts time.Duration, lose context.CancelCauseFunc) {
	lost := time.AfterFunc(time.Until(begun.Add(lasts-trustMargin)), func() { lose(errLeaseLost) })
	defer lost.Stop()
	pause := lasts / renewalsPerLease
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		begun = time.Now()
		_, err := m.manager.api.Lease(ctx, m.key, v1alpha1.ManagedDeploymentLeaseSpec{Holder: m.manager.holder, Host: m.manager.host, FencingToken: m.token})
		switch {
		case err == nil:
			lost.Reset(time.Until(begun.Add(lasts - trustMargin)))
			pause = lasts / renewalsPerLease
		case apierrors.IsResourceExpired(err):
			lose(errLeaseLost)
			return
		case ctx.Err() == nil:
			klog.FromContext(ctx).Info("Failed to renew lease, retrying", "err", err)
			pause = renewalPause
		}
	}
}

// release stops renewing the lease and releases it. If the release fails, the lease expires by
// itself.
func (m *heldLease) release(ctx context.Context) {
	m.stop()
	<-m.ended
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_, err := m.manager.api.Lease(ctx, m.key, v1alpha1.ManagedDeploymentLeaseSpec{Holder: m.manager.holder, Host: m.manager.host, FencingToken: m.token, Release: true})
	if err != nil && !apierrors.IsResourceExpired(err) {
		klog.FromContext(ctx).V(2).Info("Failed to release lease, leaving it to expire", "err", err)
	}
}
