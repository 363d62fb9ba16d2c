// Package providertest is the conformance suite for guest providers.
package providertest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Harness connects the suite to a provider.
type Harness struct {
	// Workload is a workload that the provider can start. The suite sets its name and replicas.
	Workload v1alpha1.Workload
	// Provider returns a provider for the guests of this test. Each call simulates another controller,
	// which must find the existing guests. Release its resources when the test ends.
	Provider func() provider.Provider
	// Stop kills a guest without the provider, as a crash of its host would.
	Stop func(r provider.Ref, guest string)
	// PowerOff makes a guest power itself off. It is required only for InMemory guests. For other guests,
	// the suite runs poweroff over SSH.
	PowerOff func(r provider.Ref, guest string)
	// Interrupt makes a provider call that crashes after the given number of steps, and reports whether
	// it crashed. See [CrashAfter]. Leave it nil if calls are atomic.
	Interrupt func(steps int, order func(provider.Provider) error) bool
	// Inventory lists the running guests and all other resources of all deployments, without using the
	// provider. The entry of a guest must change when it restarts, as a process ID does.
	Inventory func() (guests, others []string)
	// OpenEndpoints means that a guest reaches the endpoints of other tenants' guests, as clients on the
	// internet do.
	OpenEndpoints bool
	// InMemory is true if the guests are simulated, so that the suite cannot log in.
	InMemory bool
	// Idle is a cheaper workload for tests that do not wait for a guest to run. It defaults to Workload.
	Idle *v1alpha1.Workload
}

// Run runs the suite. It calls harness once for each test.
func Run(t *testing.T, harness func(t *testing.T) Harness) {
	for _, c := range []struct {
		name string
		test func(*suite)
	}{
		{"a plan is bounded and depends only on the spec", (*suite).plans},
		{"a replayed call changes nothing", (*suite).once},
		{"a lower token changes nothing", (*suite).stale},
		{"a deletion is final", (*suite).final},
		{"a deletion fences a delayed creation", (*suite).early},
		{"a killed guest restarts unchanged", (*suite).drift},
		{"guests follow the plan", (*suite).follows},
		{"the next call completes an interrupted call", (*suite).cutOff},
		{"deployments are isolated", (*suite).isolated},
		{"a canceled call can be repeated", (*suite).calledOff},
		{"orphans are reported", (*suite).orphans},
		{"stop, start, restart and suspension keep the disk", (*suite).power},
		{"a power-off follows the policy", (*suite).powerOff},
		{"an interrupted stop never ends a guest", (*suite).interruptedStop},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(&suite{t, harness(t)}) })
	}
}

type suite struct {
	*testing.T
	Harness
}

func (s *suite) deployment(change ...func(*provider.Deployment)) *provider.Deployment {
	workload := s.Workload
	workload.Name = "main"
	d := &provider.Deployment{
		Ref:        provider.Ref{Workspace: "default", Name: "web", Tenant: "did:web:a.example.com", Identity: "web"},
		Generation: 1, Spec: &v1alpha1.ManagedDeploymentSpec{Workloads: []v1alpha1.Workload{workload}},
	}
	for _, f := range change {
		f(d)
	}
	return d
}

func replicas(n int32) func(*provider.Deployment) {
	return func(d *provider.Deployment) { d.Spec.Workloads[0].Replicas = ptr.To(n) }
}

func (s *suite) apply(ctx context.Context, p provider.Provider, d *provider.Deployment, token int64) error {
	s.Helper()
	plan, err := p.Plan(d)
	if err != nil {
		s.Fatal(err)
	}
	return p.Apply(ctx, d, plan, token)
}

func (s *suite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *suite) observe(p provider.Provider, r provider.Ref) *provider.Observed {
	s.Helper()
	o, err := p.Observe(s.Context(), r)
	s.must(err)
	return o
}

// running waits until a deployment has so many guests, all of which run.
func (s *suite) running(p provider.Provider, r provider.Ref, n int) []provider.Guest {
	s.Helper()
	var guests []provider.Guest
	testwait.Until(s, "guests", func() error {
		guests = s.observe(p, r).Guests
		for i := range guests {
			if g := &guests[i]; g.Phase != v1alpha1.GuestRunning || len(g.SSHHostKeys) == 0 || len(g.Endpoints) == 0 || g.Endpoints[0].Name != v1alpha1.EndpointSSH {
				return fmt.Errorf("guest %+v", g)
			}
		}
		if len(guests) != n {
			return fmt.Errorf("%d guests, want %d", len(guests), n)
		}
		return nil
	})
	return guests
}

func (s *suite) once() {
	p, d := s.Provider(), s.deployment()
	s.must(s.apply(s.Context(), p, d, 1))
	first := s.running(p, d.Ref, 1)
	started, _ := s.Inventory()
	s.must(s.apply(s.Context(), p, d, 1))
	next := s.Provider()
	s.must(s.apply(s.Context(), next, d, 2))
	if again := s.running(next, d.Ref, 1); !reflect.DeepEqual(again, first) {
		s.Errorf("guests %+v, before %+v", again, first)
	}
	if again, _ := s.Inventory(); !reflect.DeepEqual(again, started) {
		s.Errorf("a replayed order has started %q in place of %q", again, started)
	}
	if l := s.observe(p, d.Ref).Ledger; l == nil || l.Token != 2 || !l.Applied || l.Generation != 1 {
		s.Errorf("ledger %+v", l)
	}
}

func (s *suite) stale() {
	p, d := s.Provider(), s.deployment()
	s.must(s.apply(s.Context(), p, d, 5))
	before := s.running(p, d.Ref, 1)
	if err := s.apply(s.Context(), s.Provider(), s.deployment(replicas(2)), 4); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("it applies: %v", err)
	}
	if err := s.Provider().Delete(s.Context(), d.Ref, 4); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("it deletes: %v", err)
	}
	if after := s.running(p, d.Ref, 1); !reflect.DeepEqual(after, before) {
		s.Errorf("guests %+v, before %+v", after, before)
	}
}

// gone checks that a deployment has nothing, and never gets anything.
func (s *suite) gone(p provider.Provider, d *provider.Deployment, token int64) {
	s.Helper()
	if code, refused := provider.CodeOf(s.apply(s.Context(), p, d, token)); !refused || code != provider.CodeIdentityUsed {
		s.Errorf("an order to make guests after the deletion: %q", code)
	}
	if o := s.observe(p, d.Ref); o.Ledger == nil || !o.Ledger.Deleted || len(o.Guests) > 0 {
		s.Errorf("left: %+v", o)
	}
}

func (s *suite) final() {
	p, d := s.Provider(), s.deployment(replicas(2))
	s.must(s.apply(s.Context(), p, d, 1))
	s.must(p.Delete(s.Context(), d.Ref, 2))
	s.must(p.Delete(s.Context(), d.Ref, 2))
	s.gone(s.Provider(), d, 3)
	s.nothingLeft("after the deletion")
}

func (s *suite) early() {
	p, d := s.Provider(), s.deployment()
	s.must(p.Delete(s.Context(), d.Ref, 2))
	if err := s.apply(s.Context(), p, d, 1); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("an order that was on its way: %v", err)
	}
	s.gone(p, d, 3)
}

func (s *suite) drift() {
	key := s.newKey()
	p, d := s.Provider(), s.deployment(func(d *provider.Deployment) { d.Spec.SSHAuthorizedKeys = []string{authorizedKey(key)} })
	s.must(s.apply(s.Context(), p, d, 1))
	before := s.running(p, d.Ref, 1)
	told := make(chan provider.Ref, 100)
	defer p.Notify(func(r provider.Ref) {
		select {
		case told <- r:
		default:
		}
	})()
	<-told // that it is there
	s.Stop(d.Ref, before[0].Name)
	testwait.Until(s, "the end of the guest", func() error {
		if g := s.observe(p, d.Ref).Guests[0]; !g.Down || g.Phase != v1alpha1.GuestLost {
			return fmt.Errorf("guest %+v", g)
		}
		return nil
	})
	if r := <-told; r != d.Ref {
		s.Errorf("told of %+v", r)
	}
	s.must(s.apply(s.Context(), p, d, 2))
	after := s.running(p, d.Ref, 1)
	if !reflect.DeepEqual(after, before) {
		s.Errorf("guests %+v, before %+v", after, before)
	}
	if !s.InMemory {
		s.must(s.login(&after[0], key).Close())
	}
}

func (s *suite) follows() {
	p := s.Provider()
	for token, n := range []int32{2, 1, 3} {
		d := s.deployment(replicas(n))
		s.must(s.apply(s.Context(), p, d, int64(token+1)))
		for i, g := range s.running(p, d.Ref, int(n)) {
			if g.Name != provider.GuestName("web", "main", int32(i)) || g.Replica != int32(i) || g.Workload != "main" {
				s.Errorf("guest %d is %+v", i, g)
			}
		}
	}
}

func (s *suite) isolated() {
	p, d := s.Provider(), s.deployment()
	s.must(s.apply(s.Context(), p, d, 1))
	before := s.running(p, d.Ref, 1)
	for name, change := range map[string]func(*provider.Deployment){
		"another deployment": func(d *provider.Deployment) { d.Name = "other" },
		"another tenant":     func(d *provider.Deployment) { d.Tenant = "did:web:b.example.com" },
	} {
		others := s.deployment(change)
		if code, refused := provider.CodeOf(s.apply(s.Context(), p, others, 9)); !refused || code != provider.CodeIdentityTaken {
			s.Errorf("%s takes them: %q", name, code)
		}
		if err := p.Delete(s.Context(), others.Ref, 9); err == nil {
			s.Errorf("%s deletes them", name)
		}
		if o := s.observe(p, others.Ref); len(o.Guests) > 0 || o.Ledger != nil {
			s.Errorf("%s sees them: %+v", name, o)
		}
	}
	elsewhere := s.deployment(func(d *provider.Deployment) { d.Workspace = "red" })
	s.must(s.apply(s.Context(), p, elsewhere, 1))
	s.running(p, elsewhere.Ref, 1)
	s.must(p.Delete(s.Context(), elsewhere.Ref, 2))
	if after := s.running(p, d.Ref, 1); !reflect.DeepEqual(after, before) {
		s.Errorf("guests %+v, before %+v", after, before)
	}
}

func (s *suite) calledOff() {
	p, d := s.Provider(), s.deployment(replicas(2))
	ctx, cancel := context.WithCancel(s.Context())
	cancel()
	if err := s.apply(ctx, p, d, 1); err == nil {
		s.Error("it was carried out all the same")
	}
	s.must(s.apply(s.Context(), p, d, 1))
	s.running(p, d.Ref, 2)
}
