package bidder

import (
	"sync"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// reservations tracks claimed guests that are not in the deployment cache yet, so that concurrent claims
// cannot exceed the capacity.
type reservations struct {
	mu    sync.Mutex // guards taken
	taken map[Key]*v1alpha1.ManagedDeployment
}

// full is like the function Full, but also counts reservations.
func (r *reservations) full(k Key, o *v1alpha1.ComputeOffer, size *socialweb.MarketRfp_Size, guests []*v1alpha1.ManagedDeployment) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fullLocked(k, o, size, guests)
}

func (r *reservations) fullLocked(k Key, o *v1alpha1.ComputeOffer, size *socialweb.MarketRfp_Size, guests []*v1alpha1.ManagedDeployment) string {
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

// reserve reserves capacity for a guest, and reports whether enough was available.
func (r *reservations) reserve(k Key, o *v1alpha1.ComputeOffer, size *socialweb.MarketRfp_Size, guests []*v1alpha1.ManagedDeployment) bool {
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

// release cancels a reservation, and reports whether it existed.
func (r *reservations) release(k Key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.taken[k] != nil
	delete(r.taken, k)
	return taken
}
