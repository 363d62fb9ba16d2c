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

// slow is a store that lets a test delay the responses to lease renewals.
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

// If a renewal gets no response, the controller cancels its work before the lease expires on the
// server.
func TestFaultHungRenewalCancelsTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, begun := newStore(), time.Now()
		ctx, term, err := (&leaseManager{api: hungRenewals{s}, holder: "a"}).acquire(t.Context(), web, 0)
		if err != nil {
			t.Fatal(err)
		}
		<-ctx.Done()
		if !errors.Is(context.Cause(ctx), errLeaseLost) || !time.Now().Before(s.expiry) {
			t.Errorf("work canceled after %s by %v, want errLeaseLost before the lease expires after %s", time.Since(begun), context.Cause(ctx), s.expiry.Sub(begun))
		}
		term.release(t.Context())
	})
}

// hungRenewals is a store in which every lease renewal hangs. A renewal has no effect, and blocks
// until its context is canceled.
type hungRenewals struct{ *store }

func (s hungRenewals) Lease(ctx context.Context, k Key, spec v1alpha1.ManagedDeploymentLeaseSpec) (v1alpha1.ManagedDeploymentLeaseStatus, error) {
	if spec.FencingToken != 0 && !spec.Release {
		return v1alpha1.ManagedDeploymentLeaseStatus{}, blackhole(ctx)
	}
	return s.store.Lease(ctx, k, spec)
}

// The controller measures a lease's validity from the time it sent the renewal, not from the time
// the response arrived.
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
			t.Errorf("trusted until %s after the renewal request, want %s", ended.Sub(asked[0]), want.Sub(asked[0]))
		}
	})
}

// After the lease is lost, the controller makes no more provider calls or writes, even if the
// current provider call succeeds.
func TestFaultWorkStopsWhenTheLeaseIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		writes, p := 0, &fake.Provider{}
		p.After = func(ctx context.Context, _ fake.Call) error {
			s.expire()
			<-ctx.Done() // The next renewal detects the loss.
			writes = s.writes
			return nil
		}
		_, err := newReconciler(s, s, p).Reconcile(t.Context(), web)
		if !errors.Is(err, errLeaseLost) {
			t.Errorf("Reconcile = %v, want errLeaseLost", err)
		}
		if n := len(p.Calls()); n != 1 || s.writes != writes {
			t.Errorf("got %d provider calls and %d writes after the loss, want 1 and 0", n, s.writes-writes)
		}
	})
}
