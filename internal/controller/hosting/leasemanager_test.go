package hosting

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// slow is a store whose renewals a test holds up.
type slow struct {
	*store
	renewal func(ctx context.Context) error
}

func (s slow) Lease(ctx context.Context, k Key, spec v1alpha1.ManagedDeploymentLeaseSpec) (v1alpha1.ManagedDeploymentLeaseStatus, error) {
	got, err := s.store.Lease(ctx, k, spec)
	if spec.FencingToken != 0 && !spec.Release {
		err = errors.Join(err, s.renewal(ctx))
	}
	return got, err
}

func blackhole(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// A renewal that gets no answer ends the trust in the lease before the server's clock
// does.
func TestFaultHungRenewalCancelsTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, begun := newStore(), time.Now()
		ctx, term, err := (&leaseManager{api: unheard{s}, holder: "a"}).acquire(t.Context(), web, 0)
		if err != nil {
			t.Fatal(err)
		}
		<-ctx.Done()
		if !errors.Is(context.Cause(ctx), errLeaseLost) || !time.Now().Before(s.expiry) {
			t.Errorf("ended after %s by %v, and the lease after %s", time.Since(begun), context.Cause(ctx), s.expiry.Sub(begun))
		}
		term.release(t.Context())
	})
}

// unheard is a server that renewals don't reach.
type unheard struct{ *store }

func (s unheard) Lease(ctx context.Context, k Key, spec v1alpha1.ManagedDeploymentLeaseSpec) (v1alpha1.ManagedDeploymentLeaseStatus, error) {
	if spec.FencingToken != 0 && !spec.Release {
		return v1alpha1.ManagedDeploymentLeaseStatus{}, blackhole(ctx)
	}
	return s.store.Lease(ctx, k, spec)
}

// A lease is trusted from when its renewal was asked for, not from when the answer came.
func TestFaultLeaseCountsFromTheRenewalRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const late = 4 * time.Second
		s := slow{store: newStore()}
		var asked []time.Time
		s.renewal = func(ctx context.Context) error {
			if asked = append(asked, time.Now()); len(asked) > 1 {
				return blackhole(ctx)
			}
			time.Sleep(late)
			return nil
		}
		ctx, term, err := (&leaseManager{api: s, holder: "a"}).acquire(t.Context(), web, 0)
		if err != nil {
			t.Fatal(err)
		}
		<-ctx.Done()
		ended := time.Now()
		term.release(t.Context())
		if want := asked[0].Add(leaseLasts - trustMargin); !ended.Equal(want) {
			t.Errorf("trusted until %s after the question, want %s", ended.Sub(asked[0]), want.Sub(asked[0]))
		}
	})
}

// Once the lease is lost, nothing more is asked of the provider nor written, also where
// the provider has taken no notice.
func TestFaultWorkStopsWhenTheLeaseIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		writes, p := 0, &fake.Provider{}
		p.After = func(ctx context.Context, _ fake.Order) error {
			s.expire()
			<-ctx.Done() // the next renewal tells
			writes = s.writes
			return nil
		}
		_, err := newReconciler(s, s, p).Reconcile(t.Context(), web)
		if !errors.Is(err, errLeaseLost) {
			t.Errorf("the work ended with %v", err)
		}
		if n := len(p.Orders()); n != 1 || s.writes != writes {
			t.Errorf("%d orders, and %d writes after the loss", n, s.writes-writes)
		}
	})
}
