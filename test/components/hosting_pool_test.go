package components

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// instantPools wraps a provider and adds warm pools whose guests are ready immediately.
type instantPools struct {
	provider.Provider
	mu    sync.Mutex
	sizes map[provider.PoolRef]int
}

func (w world) instantPools() *instantPools {
	return &instantPools{Provider: w.local(w.TempDir()), sizes: map[provider.PoolRef]int{}}
}

func (p *instantPools) SetPool(_ context.Context, pool *provider.Pool) (provider.PoolStatus, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sizes[pool.PoolRef] = len(pool.Guests); len(pool.Guests) == 0 {
		delete(p.sizes, pool.PoolRef)
	}
	return provider.PoolStatus{Ready: len(pool.Guests)}, nil
}

func (p *instantPools) Pools(context.Context) ([]provider.PoolRef, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.sizes)), nil
}

func (w world) awaitPools(p *instantPools, want int) {
	w.Helper()
	testwait.Until(w, "the pools of the provider", func() error {
		if refs, _ := p.Pools(w.Context()); len(refs) != want {
			return fmt.Errorf("pools %v, want %d", refs, want)
		}
		return nil
	})
}

// createPooledOffer creates a published offer that has capacity for two guests and a warm pool of
// two guests.
func (w world) createPooledOffer() {
	w.Helper()
	_, err := w.dev.Hosting.ComputeOffers().Create(w.Context(), &v1alpha1.ComputeOffer{ObjectMeta: metav1.ObjectMeta{Name: "offer"}, Spec: v1alpha1.ComputeOfferSpec{
		RepoRef: v1alpha1.RepoReference{Name: "default"}, Provider: "local", Images: []v1alpha1.OfferedImage{{Name: "host"}},
		Capacity: &v1alpha1.OfferedCapacity{Guests: new(int32(2))}, WarmPool: []v1alpha1.WarmGuests{{Guests: 2}},
	}}, metav1.CreateOptions{})
	require.NoError(w, err)
	w.patchOffer(`{"status":{"did":"did:web:host.example.com"}}`, "status")
}

func (w world) patchOffer(patch string, subresources ...string) {
	w.Helper()
	_, err := w.dev.Hosting.ComputeOffers().Patch(w.Context(), "offer", types.MergePatchType, []byte(patch), metav1.PatchOptions{}, subresources...)
	require.NoError(w, err)
}

// awaitPool waits until the pool's status matches a string of the form "host ready/desired reason".
// If the string is empty, it waits until the pool has no status.
func (w world) awaitPool(want string) {
	w.Helper()
	testwait.Until(w, "the status of the pool", func() error {
		o, err := w.dev.Hosting.ComputeOffers().Get(w.Context(), "offer", metav1.GetOptions{})
		require.NoError(w, err)
		got := ""
		if pool := o.Status.WarmPool; pool != nil {
			got = fmt.Sprintf("%s %d/%d", pool.Host, pool.Ready, pool.Desired)
		}
		if c := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionWarmPoolReady); c != nil {
			got += " " + c.Reason
		}
		if got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

func TestThePoolFollowsTheOfferAndItsGuests(t *testing.T) {
	w := newWorld(t)
	p := w.instantPools()
	stop := w.startController("a", p)
	w.createPooledOffer()
	w.awaitPool("a 2/2 Filled")

	w.create(&v1alpha1.ManagedDeployment{
		ObjectMeta: metav1.ObjectMeta{Name: "web", Labels: map[string]string{v1alpha1.LabelOffer: "offer"}},
		Spec:       v1alpha1.ManagedDeploymentSpec{Tenant: tenant, Provider: "local", Identity: "web", Workloads: []v1alpha1.Workload{{Name: "main"}}},
	})
	w.awaitPool("a 1/1 NoCapacity")
	w.delete("web")
	w.awaitPool("a 2/2 Filled")

	w.patchOffer(`{"spec":{"drain":{"at":"2100-01-01T00:00:00Z"}}}`)
	w.awaitPool("a 0/0 OfferInactive")
	w.patchOffer(`{"spec":{"drain":null,"provider":"other"}}`)
	w.awaitPool("")
	w.awaitPools(p, 0)
	w.patchOffer(`{"spec":{"provider":"local"}}`)
	w.awaitPool("a 2/2 Filled")

	stop()
	w.patchOffer(`{"metadata":{"finalizers":null}}`)
	require.NoError(t, w.dev.Hosting.ComputeOffers().Delete(t.Context(), "offer", metav1.DeleteOptions{}))
	w.awaitPools(p, 1)
	w.startController("a", p)
	w.awaitPools(p, 0)
}

func TestOnlyOneHostRunsAPool(t *testing.T) {
	w := newWorld(t)
	a, b := w.instantPools(), w.instantPools()
	stop := w.startController("a", a)
	w.createPooledOffer()
	w.awaitPool("a 2/2 Filled")
	w.startController("b", b)
	w.patchOffer(`{"spec":{"warmPool":[{"guests":1}]}}`)
	w.awaitPool("a 1/1 Filled")
	w.awaitPools(b, 0)

	stop()
	w.patchOffer(`{"spec":{"warmPool":null}}`)
	w.awaitPool("")
	w.patchOffer(`{"spec":{"warmPool":[{"guests":1}]}}`)
	w.awaitPool("b 1/1 Filled")
	w.startController("a", a)
	w.awaitPools(a, 0)
}

func TestAProviderWithoutPoolsIsReported(t *testing.T) {
	w := newWorld(t)
	w.startController("a", struct{ provider.Provider }{w.local(t.TempDir())})
	w.createPooledOffer()
	w.awaitPool("a 0/2 Unsupported")
}
