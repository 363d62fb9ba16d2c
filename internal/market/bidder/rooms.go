package bidder

import (
	"sync"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// rooms count the guests that were claimed and that the cache of deployments doesn't show
// yet, so that two claims at once don't take the same room.
type rooms struct {
	mu    sync.Mutex // guards taken
	taken map[Key]*v1alpha1.ManagedDeployment
}

// full is Full, with what was claimed.
func (r *rooms) full(k Key, o *v1alpha1.ComputeOffer, size *socialweb.MarketRfp_Size, guests []*v1alpha1.ManagedDeployment) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fullLocked(k, o, size, guests)
}

func (r *rooms) fullLocked(k Key, o *v1alpha1.ComputeOffer, size *socialweb.MarketRfp_Size, guests []*v1alpha1.ManagedDeployment) string {
	seen := make(map[string]bool, len(guests))
	for _, g := range guests {
		seen[g.Name] = true
	}
	all := guests[:len(guests):len(guests)]
	for of, g := range r.taken {
		switch {
		case seen[g.Name]:
			delete(r.taken, of)
		case of != k && of.Workspace == k.Workspace && of.Offer == k.Offer:
			all = append(all, g)
		}
	}
	return Full(o, k.Requester, size, all)
}

// take room for a guest, if there is some.
func (r *rooms) take(k Key, o *v1alpha1.ComputeOffer, size *socialweb.MarketRfp_Size, guests []*v1alpha1.ManagedDeployment) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fullLocked(k, o, size, guests) != "" {
		return false
	}
	d := &v1alpha1.ManagedDeployment{Spec: v1alpha1.ManagedDeploymentSpec{Tenant: k.Requester, Provider: o.Spec.Provider, Workloads: []v1alpha1.Workload{{}}}}
	d.Name = market.BidKey(k.rfpURI())
	setSize(&d.Spec.Workloads[0], o.Spec.Provider, size)
	if r.taken == nil {
		r.taken = map[Key]*v1alpha1.ManagedDeployment{}
	}
	r.taken[k] = d
	return true
}

// giveBack room that no guest took; false: none was taken.
func (r *rooms) giveBack(k Key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.taken[k] != nil
	delete(r.taken, k)
	return taken
}
