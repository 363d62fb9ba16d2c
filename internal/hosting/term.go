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
	// trustMargin is how much sooner a lease counts as lost here than at the server, for
	// clocks that run at another speed.
	trustMargin = 3 * time.Second
	// renewalsATerm is how often a lease is renewed before it would end.
	renewalsATerm = 3
	// renewalPause is between two attempts of which the first has failed.
	renewalPause = time.Second
	// releaseTimeout bounds how long a lease is given back.
	releaseTimeout = 5 * time.Second
)

// errLost: the lease may be another's by now.
var errLost = errors.New("the lease was lost")

// leaseAPI is the subresource lease.
type leaseAPI interface {
	Lease(ctx context.Context, k Key, spec v1alpha1.ManagedDeploymentLeaseSpec) (v1alpha1.ManagedDeploymentLeaseStatus, error)
}

// terms takes leases.
type terms struct {
	api          leaseAPI
	holder, host string
}

// holder names a controller. Nothing depends on it but what others are told.
func holder(host string) string { return host + "_" + string(uuid.NewUUID()) }

// term is a lease that is renewed until it is ended.
type term struct {
	token int64
	terms *terms
	key   Key
	stop  context.CancelFunc
	ended chan struct{}
}

// take a lease whose token is above ledger, the highest that the provider knows. What is done
// under it is done with the context that is returned: it ends before the lease can be
// another's.
func (t *terms) take(ctx context.Context, k Key, ledger int64) (context.Context, *term, error) {
	begun := time.Now()
	got, err := t.api.Lease(ctx, k, v1alpha1.ManagedDeploymentLeaseSpec{Holder: t.holder, Host: t.host, LedgerToken: ledger})
	if err != nil {
		return nil, nil, fmt.Errorf("lease: %w", err)
	}
	trusted, lose := context.WithCancelCause(ctx)
	renewing, stop := context.WithCancel(trusted)
	m := &term{token: got.FencingToken, terms: t, key: k, stop: stop, ended: make(chan struct{})}
	go func() {
		defer close(m.ended)
		m.renew(renewing, begun, time.Duration(got.DurationSeconds)*time.Second, lose)
	}()
	return trusted, m, nil
}

// renew the lease until ctx ends. It lasts from when it was asked for, not from when the
// answer came. An answer that doesn't come ends the trust in time.
func (m *term) renew(ctx context.Context, begun time.Time, lasts time.Duration, lose context.CancelCauseFunc) {
	lost := time.AfterFunc(time.Until(begun.Add(lasts-trustMargin)), func() { lose(errLost) })
	defer lost.Stop()
	pause := lasts / renewalsATerm
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		begun = time.Now()
		_, err := m.terms.api.Lease(ctx, m.key, v1alpha1.ManagedDeploymentLeaseSpec{Holder: m.terms.holder, Host: m.terms.host, FencingToken: m.token})
		switch {
		case err == nil:
			lost.Reset(time.Until(begun.Add(lasts - trustMargin)))
			pause = lasts / renewalsATerm
		case apierrors.IsResourceExpired(err):
			lose(errLost)
			return
		case ctx.Err() == nil:
			klog.FromContext(ctx).Info("A lease was not renewed, will try again", "err", err)
			pause = renewalPause
		}
	}
}

// end gives the lease back. One that can't be runs out.
func (m *term) end(ctx context.Context) {
	m.stop()
	<-m.ended
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_, err := m.terms.api.Lease(ctx, m.key, v1alpha1.ManagedDeploymentLeaseSpec{Holder: m.terms.holder, Host: m.terms.host, FencingToken: m.token, Release: true})
	if err != nil && !apierrors.IsResourceExpired(err) {
		klog.FromContext(ctx).V(2).Info("A lease was not given back and will run out", "err", err)
	}
}
