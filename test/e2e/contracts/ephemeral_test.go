//go:build e2e

package contracts

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// ttl is the lifetime of the test's EphemeralInfras. The tests backdate their records so that the
// deadline comes sooner. On a test's first attempt, the deadline is leftAtFirst away.
const (
	ttl         = 120 * time.Second
	leftAtFirst = 8 * time.Second
)

// controllersUp serializes the tests that make the controllers unavailable and the tests that need
// running controllers.
var controllersUp sync.Mutex

func ephemeralInfras() typed.EphemeralInfraInterface {
	return plane.Admin().Infra.SocialwebV1alpha1().EphemeralInfras()
}

// deployedWithDeadline returns a deployed EphemeralInfra whose deadline is near. It writes the
// record directly, and backdates createdAt so that the duration "left" remains. If the deadline
// passes before the contract is Held, the function retries with a new record and twice as much
// time.
func deployedWithDeadline(t *testing.T, a *harness.Account, f *harness.Fulfiller, left time.Duration) *v1alpha1.EphemeralInfra {
	t.Helper()
	for ; ; left *= 2 {
		left = min(left, ttl)
		name := harness.Name(t)
		f.Serve(t, name)
		a.Put(t, harness.EphemeralInfraCollection, name, map[string]any{
			"createdAt":  time.Now().Add(left - ttl).UTC().Format("2006-01-02T15:04:05.000Z"),
			"ttlSeconds": int(ttl / time.Second),
			"contracts":  []any{map[string]any{"name": "web", "state": "requested"}},
		})
		o := harness.Await(t, ephemeralInfras().Watch, name, func(o *v1alpha1.EphemeralInfra) error {
			if late(o) {
				return nil
			}
			return phases(&o.Status.InfraStatus, v1alpha1.PhaseDeployed, "web=Deployed")
		})
		if !late(o) {
			return o
		}
		if left == ttl {
			t.Fatalf("not deployed within %s", ttl)
		}
	}
}

// late reports whether the deadline has already passed.
func late(o *v1alpha1.EphemeralInfra) bool {
	return o.Status.EndedAt != nil || o.DeletionTimestamp != nil || meta.IsStatusConditionTrue(o.Status.Conditions, v1alpha1.ConditionExpiredAtFirstSight)
}

// followEphemeral records the events of an EphemeralInfra, starting at o's resourceVersion.
func followEphemeral(t *testing.T, o *v1alpha1.EphemeralInfra) *history[*v1alpha1.EphemeralInfra] {
	t.Helper()
	return follow[*v1alpha1.EphemeralInfra](t, ephemeralInfras().Watch, metav1.ListOptions{
		FieldSelector: "metadata.name=" + o.Name, ResourceVersion: o.ResourceVersion,
	})
}

// ended waits until an EphemeralInfra and its record are deleted. It checks that the EphemeralInfra
// ended exactly once, and that the deadline was the cause.
func ended(t *testing.T, a *harness.Account, o *v1alpha1.EphemeralInfra, h *history[*v1alpha1.EphemeralInfra]) {
	t.Helper()
	gone(t, func(ctx context.Context) error {
		_, err := ephemeralInfras().Get(ctx, o.Name, metav1.GetOptions{ResourceVersion: "0"})
		return err
	})
	h.await(t, "Ending", func(e event[*v1alpha1.EphemeralInfra]) bool { return e.object.Status.Phase == v1alpha1.PhaseEnding })
	all, err := h.all()
	if err != nil {
		t.Error(err)
	}
	ends := map[string]bool{}
	for _, e := range all {
		if s := e.object.Status; s.EndedAt != nil {
			ends[fmt.Sprint(s.EndReason, s.EndedAt.UTC())] = true
			if s.EndedAt.Before(s.ExpiresAt) || s.EndReason != v1alpha1.EndedDeadline {
				t.Errorf("ended at %s (%s), the deadline is %s", s.EndedAt, s.EndReason, s.ExpiresAt)
			}
		}
	}
	if len(ends) != 1 {
		t.Errorf("recorded endings = %v, want exactly one", ends)
	}
	awaitNoRecord(t, a, harness.EphemeralInfraCollection, o.Name)
}

// At its deadline, an EphemeralInfra releases its Held contract. The object
// and its record are then deleted.
func TestEphemeralEnd(t *testing.T) {
	t.Parallel()
	alice, f := plane.Account(t, "alice"), plane.Fulfiller(t)
	contracts := followContracts(t)
	controllersUp.Lock()
	o := deployedWithDeadline(t, alice, f, leftAtFirst)
	controllersUp.Unlock()
	h := followEphemeral(t, o)
	if want := o.CreationTimestamp.Add(ttl); !o.Status.ExpiresAt.Time.Equal(want) {
		t.Errorf("expiresAt %s, want %s", o.Status.ExpiresAt, want)
	}
	ended(t, alice, o, h)
	contracts.deleted(t, o.Name)
}
