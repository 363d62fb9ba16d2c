package budget

import (
	"runtime"
	"sync"
	"weak"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// Registry holds one Budget for each PDS host. Tenants can configure any number of hosts over time,
// so the Registry uses weak references, which let unused budgets be garbage collected.
type Registry struct {
	options Options

	mu    sync.Mutex // guards hosts
	hosts map[string]weak.Pointer[Budget]
}

// NewRegistry returns a registry whose budgets all use these options.
func NewRegistry(o Options) *Registry {
	return &Registry{options: o, hosts: map[string]weak.Pointer[Budget]{}}
}

// For returns the budget of a PDS. Equivalent URLs share a budget.
func (r *Registry) For(pds string) *Budget {
	host, err := pdsnet.NormalizeHost(pds)
	if err != nil {
		host = pds // NewClient rejects this URL later, but the caller still needs a budget
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.hosts[host].Value()
	if b == nil {
		b = New(host, r.options)
		r.hosts[host] = weak.Make(b)
		runtime.AddCleanup(b, r.forget, host)
	}
	return b
}

// forget removes the entry of a budget that was garbage collected.
func (r *Registry) forget(host string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hosts[host].Value() == nil {
		delete(r.hosts, host)
	}
}
