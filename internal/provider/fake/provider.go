// Package fake is a fake guest provider. Its guests exist only in memory and start
// immediately. It follows the contract of package provider and lets tests intercept provider calls.
package fake

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// These are the names of the provider methods that Order.Do can contain.
const (
	Apply      = "Apply"
	Delete     = "Delete"
	Keep       = "Keep"
	Undelete   = "Undelete"
	DeleteKept = "DeleteKept"
)

// Call records a provider call and its result.
type Call struct {
	Do    string
	Ref   provider.Ref
	Token int64
	Err   error
}

// Provider keeps its guests in memory. The zero value is ready to use. Do not change its fields
// after the first use.
type Provider struct {
	// Before and After are optional hooks. The Before hook runs ahead of each call. If it returns
	// an error, the call fails and changes nothing. The After hook runs once the call has taken
	// effect, and its error is added to the call's result.
	Before, After func(ctx context.Context, o Call) error
	// Observing is an optional hook that runs at the start of Observe and Kept. If the hook returns
	// an error, the method returns that error.
	Observing func() error
	// Own is the value that the OwnDisk method returns.
	Own bool
	// Clock provides the timestamps of kept disks. It defaults to the real clock.
	Clock clock.PassiveClock

	mu      sync.Mutex
	ledgers map[string]*provider.Ledger // by workspace and identity
	guests  map[string]*v1alpha1.GuestStatus
	kept    map[string]*keptGuest // by workspace and ID
	made    map[string]int
	orders  []Call
	changed map[int]func(provider.Ref)
	next    int
}

var _ provider.Provider = (*Provider)(nil)

// OwnDisk implements provider.Provider.
func (p *Provider) OwnDisk() bool { return p.Own }

// Plan implements provider.Provider.
func (*Provider) Plan(d *provider.Deployment) (*provider.Plan, error) {
	return provider.NewPlan(d), nil
}

// Apply implements provider.Provider.
func (p *Provider) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	return p.call(ctx, Call{Do: Apply, Ref: d.Ref, Token: token}, func(l *provider.Ledger) error {
		if err := l.BeginApply(d, plan); err != nil {
			return err
		}
		if l.DropsPrecaution(plan) && p.guests[idOf(d.Ref, plan.Guests[0].Name)].Phase != v1alpha1.GuestEnded {
			l.StopOnPowerOff = false
		}
		wanted := map[string]bool{}
		for i := range plan.Guests {
			wanted[plan.Guests[i].Name] = true
		}
		p.remove(l, wanted)
		boot := l.Boot
		if err := l.SetPlan(d.Generation, plan); err != nil {
			return err
		}
		l.Applied = true
		for i := range plan.Guests {
			p.run(d.Ref, &plan.Guests[i], plan.Power, l.Boot != boot)
		}
		return nil
	})
}

// idOf returns the map key for a name. Outside the default workspace, the key starts with the
// workspace.
func idOf(r provider.Ref, name string) string {
	if r.Workspace == "default" {
		return name
	}
	return r.Workspace + "/" + name
}

// run creates a guest if necessary and applies the power state. The caller must hold the lock.
func (p *Provider) run(r provider.Ref, planned *provider.PlannedGuest, power provider.Power, newBoot bool) {
	if p.guests == nil {
		p.guests, p.made = map[string]*v1alpha1.GuestStatus{}, map[string]int{}
	}
	id := idOf(r, planned.Name)
	g := p.guests[id]
	if g == nil {
		p.made[id]++
		g = &v1alpha1.GuestStatus{
			Name: planned.Name, Workload: planned.Workload, Replica: planned.Replica,
			Endpoints:   []v1alpha1.GuestEndpoint{{Name: v1alpha1.EndpointSSH, Address: "127.0.0.1", Port: 22}},
			SSHHostKeys: []string{"ssh-ed25519 AAAA" + planned.Name},
		}
		p.guests[id] = g
	}
	switch {
	case power.Off():
		g.Phase, g.Reason = v1alpha1.GuestStopped, power.Reason()
	case newBoot || g.Phase != v1alpha1.GuestEnded:
		g.Phase, g.Reason = v1alpha1.GuestRunning, ""
	}
}

// remove deletes the ledger's guests, except those in the given set. The caller must hold the lock.
func (p *Provider) remove(l *provider.Ledger, wanted map[string]bool) {
	if l.Plan == nil {
		return
	}
	for i := range l.Plan.Guests {
		if name := l.Plan.Guests[i].Name; !wanted[name] {
			delete(p.guests, idOf(l.Ref, name))
		}
	}
}

// Delete implements provider.Provider.
func (p *Provider) Delete(ctx context.Context, r provider.Ref, token int64) error {
	return p.call(ctx, Call{Do: Delete, Ref: r, Token: token}, func(l *provider.Ledger) error {
		p.remove(l, nil)
		l.BeginDelete()
		l.Deleted, l.Plan = true, nil
		return nil
	})
}

func (p *Provider) call(ctx context.Context, o Call, perform func(*provider.Ledger) error) error {
	return p.intercept(ctx, o, func() error { return p.decide(o, perform) })
}

// intercept runs a call with the lock held, between the hooks, and records it.
func (p *Provider) intercept(ctx context.Context, o Call, call func() error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if p.Before != nil {
		if err := p.Before(ctx, o); err != nil {
			return err
		}
	}
	p.mu.Lock()
	o.Err = call()
	p.orders = append(p.orders, o)
	p.mu.Unlock()
	if p.After != nil {
		return errors.Join(o.Err, p.After(ctx, o))
	}
	return o.Err
}

// decide checks a call's fencing token and then performs the call. The caller must hold the lock.
func (p *Provider) decide(o Call, perform func(*provider.Ledger) error) error {
	if p.ledgers == nil {
		p.ledgers = map[string]*provider.Ledger{}
	}
	l := p.ledgers[idOf(o.Ref, o.Ref.Identity)]
	if l == nil {
		l = &provider.Ledger{Ref: o.Ref}
		p.ledgers[idOf(o.Ref, o.Ref.Identity)] = l
	}
	if err := l.Admit(o.Ref, o.Token); err != nil {
		return err
	}
	return perform(l)
}

// Observe implements provider.Provider.
func (p *Provider) Observe(_ context.Context, r provider.Ref) (*provider.Observed, error) {
	if p.Observing != nil {
		if err := p.Observing(); err != nil {
			return nil, err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.ledgers[idOf(r, r.Identity)]
	if l == nil || l.Ref != r {
		return &provider.Observed{}, nil
	}
	seen := *l
	o := &provider.Observed{Ledger: &seen}
	if l.Plan == nil {
		return o, nil
	}
	for i := range l.Plan.Guests {
		g := p.guests[idOf(r, l.Plan.Guests[i].Name)].DeepCopy()
		if g.Phase == v1alpha1.GuestEnded {
			g.Phase, g.Reason = l.PoweredOff()
		}
		o.Guests = append(o.Guests, provider.Guest{GuestStatus: *g, Down: g.Phase == v1alpha1.GuestLost})
	}
	return o, nil
}

// Notify implements provider.Provider.
func (p *Provider) Notify(changed func(provider.Ref)) (stop func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changed == nil {
		p.changed = map[int]func(provider.Ref){}
	}
	id := p.next
	p.next++
	p.changed[id] = changed
	for _, l := range p.ledgers {
		if !l.Deleted {
			changed(l.Ref)
		}
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.changed, id)
	}
}

// Change modifies the status of a guest and notifies the watchers, as if the guest had changed by
// itself.
func (p *Provider) Change(name string, change func(*v1alpha1.GuestStatus)) {
	p.mu.Lock()
	change(p.guests[name])
	watchers := slices.Collect(maps.Values(p.changed))
	var refs []provider.Ref
	for _, l := range p.ledgers {
		refs = append(refs, l.Ref)
	}
	p.mu.Unlock()
	for _, f := range watchers {
		for _, r := range refs {
			f(r)
		}
	}
}

// Forget drops all guests and ledgers, as if the provider's disk had been replaced. The returned
// function restores them.
func (p *Provider) Forget() (restore func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ledgers, guests, kept := p.ledgers, p.guests, p.kept
	p.ledgers, p.guests, p.kept = nil, nil, nil
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.ledgers, p.guests, p.kept = ledgers, guests, kept
	}
}

// Guests returns the sorted names of all guests.
func (p *Provider) Guests() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.guests))
}

// Creations returns how many times each guest was created.
func (p *Provider) Creations() map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.made)
}

// Calls returns the completed calls, oldest first.
func (p *Provider) Calls() []Call {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.orders)
}
