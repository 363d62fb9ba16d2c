// Package providertest is the conformance suite for guest providers.
package providertest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Harness connects the suite to a provider.
type Harness struct {
	// Workload is a workload that the provider can start. The suite sets its name and replicas.
	Workload v1alpha1.Workload
	// Provider returns a provider for the guests of this test. Each call simulates another
	// controller, so the new provider must find the existing guests. The harness must free the
	// provider's resources when the test ends.
	Provider func() provider.Provider
	// Stop kills a guest without calling the provider, to simulate a crash of the guest's host.
	Stop func(r provider.Ref, guest string)
	// PowerOff makes a guest power itself off. It is required only for InMemory guests. For other guests,
	// the suite runs poweroff over SSH.
	PowerOff func(r provider.Ref, guest string)
	// Interrupt makes a provider call and crashes it after the given number of steps. It reports
	// whether the call crashed before completing. See [CrashAfter]. Leave Interrupt nil if the
	// provider's calls are atomic.
	Interrupt func(steps int, call func(provider.Provider) error) bool
	// Inventory lists the running guests and all other resources of all deployments, without using
	// the provider. The string that identifies a guest must change when the guest restarts, as a
	// process ID does.
	Inventory func() (guests, others []string)
	// Disks lists all disks without using the provider. The list includes kept disks, which
	// Inventory must omit. The string that identifies a disk must never change, and must not be
	// reused for another disk. Only [RunKeep] calls Disks.
	Disks func() []string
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
		{"a replayed call changes nothing", (*suite).replayed},
		{"a lower token changes nothing", (*suite).stale},
		{"a deletion is final", (*suite).final},
		{"a deletion fences a delayed creation", (*suite).delayedCreate},
		{"a killed guest restarts unchanged", (*suite).killedGuest},
		{"guests follow the plan", (*suite).follows},
		{"the next call completes an interrupted call", (*suite).interruptedCalls},
		{"deployments are isolated", (*suite).isolated},
		{"a canceled call can be repeated", (*suite).canceled},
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

func (s *suite) firstGuest(p provider.Provider, r provider.Ref) provider.Guest {
	s.Helper()
	guests := s.observe(p, r).Guests
	if len(guests) == 0 {
		s.Fatal("Observe returned no guests, want every guest of the plan in any phase")
	}
	return guests[0]
}

// running waits until a deployment has exactly n guests and all of them are running.
func (s *suite) running(p provider.Provider, r provider.Ref, n int) []provider.Guest {
	s.Helper()
	var guests []provider.Guest
	testwait.Until(s, "waiting for the guests to run", func() error {
		guests = s.observe(p, r).Guests
		for i := range guests {
			if g := &guests[i]; g.Phase != v1alpha1.GuestRunning || len(g.SSHHostKeys) == 0 || len(g.Endpoints) == 0 || g.Endpoints[0].Name != v1alpha1.EndpointSSH {
				return fmt.Errorf("the guest is %+v, want phase Running, an SSH host key and SSH as the first endpoint", g)
			}
		}
		if len(guests) != n {
			return fmt.Errorf("the provider reports %d guests, want %d", len(guests), n)
		}
		return nil
	})
	return guests
}

func (s *suite) replayed() {
	p, d := s.Provider(), s.deployment()
	s.must(s.apply(s.Context(), p, d, 1))
	first := s.running(p, d.Ref, 1)
	started, _ := s.Inventory()
	s.must(s.apply(s.Context(), p, d, 1))
	next := s.Provider()
	s.must(s.apply(s.Context(), next, d, 2))
	if again := s.running(next, d.Ref, 1); !reflect.DeepEqual(again, first) {
		s.Errorf("after a replayed Apply, the guests are %+v, want them unchanged: %+v", again, first)
	}
	if again, _ := s.Inventory(); !reflect.DeepEqual(again, started) {
		s.Errorf("after a replayed Apply, Inventory lists guests %q, want them unchanged: %q", again, started)
	}
	if l := s.observe(p, d.Ref).Ledger; l == nil || l.Token != 2 || !l.Applied || l.Generation != 1 {
		s.Errorf("the ledger is %+v, want Token 2, Generation 1 and Applied true", l)
	}
}

func (s *suite) stale() {
	p, d := s.Provider(), s.deployment()
	s.must(s.apply(s.Context(), p, d, 5))
	before := s.running(p, d.Ref, 1)
	if err := s.apply(s.Context(), s.Provider(), s.deployment(replicas(2)), 4); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("Apply with a stale token returned %v, want ErrStaleToken", err)
	}
	if err := s.Provider().Delete(s.Context(), d.Ref, 4); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("Delete with a stale token returned %v, want ErrStaleToken", err)
	}
	if after := s.running(p, d.Ref, 1); !reflect.DeepEqual(after, before) {
		s.Errorf("after calls with a stale token, the guests are %+v, want them unchanged: %+v", after, before)
	}
}

// gone checks that a deleted deployment has no guests, and that Apply refuses to recreate them.
func (s *suite) gone(p provider.Provider, d *provider.Deployment, token int64) {
	s.Helper()
	if code, refused := provider.CodeOf(s.apply(s.Context(), p, d, token)); !refused || code != provider.CodeIdentityUsed {
		s.Errorf("Apply after Delete returned code %q, want a RefusedError with code %s", code, provider.CodeIdentityUsed)
	}
	if o := s.observe(p, d.Ref); o.Ledger == nil || !o.Ledger.Deleted || len(o.Guests) > 0 {
		s.Errorf("after Delete, Observe returned ledger %+v and guests %+v, want a Deleted ledger and no guests",
			o.Ledger, o.Guests)
	}
}

func (s *suite) final() {
	p, d := s.Provider(), s.deployment(replicas(2))
	s.must(s.apply(s.Context(), p, d, 1))
	s.must(p.Delete(s.Context(), d.Ref, 2))
	s.must(p.Delete(s.Context(), d.Ref, 2))
	s.gone(s.Provider(), d, 3)
	s.nothingLeft("after Delete")
}

func (s *suite) delayedCreate() {
	p, d := s.Provider(), s.deployment()
	s.must(p.Delete(s.Context(), d.Ref, 2))
	if err := s.apply(s.Context(), p, d, 1); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("a delayed Apply with a lower token than Delete returned %v, want ErrStaleToken", err)
	}
	s.gone(p, d, 3)
}

func (s *suite) killedGuest() {
	key := s.newKey()
	p, d := s.Provider(), s.deployment(func(d *provider.Deployment) { d.Spec.SSHAuthorizedKeys = []string{authorizedKey(key)} })
	s.must(s.apply(s.Context(), p, d, 1))
	before := s.running(p, d.Ref, 1)
	reported := make(chan provider.Ref, 100)
	defer p.Notify(func(r provider.Ref) {
		select {
		case reported <- r:
		default:
		}
	})()
	notified := func() (r provider.Ref) {
		select {
		case r = <-reported:
		case <-time.After(testwait.Timeout):
			s.Fatalf("Notify did not call its callback within %s", testwait.Timeout)
		}
		return r
	}
	notified() // Notify first reports the existing deployment.
	s.Stop(d.Ref, before[0].Name)
	testwait.Until(s, "waiting for Observe to report the killed guest", func() error {
		if g := s.firstGuest(p, d.Ref); !g.Down || g.Phase != v1alpha1.GuestLost {
			return fmt.Errorf("the guest is %+v, want phase Lost and Down true", g)
		}
		return nil
	})
	if r := notified(); r != d.Ref {
		s.Errorf("Notify reported %+v, want %+v", r, d.Ref)
	}
	s.must(s.apply(s.Context(), p, d, 2))
	after := s.running(p, d.Ref, 1)
	if !reflect.DeepEqual(after, before) {
		s.Errorf("after a restart, the guests are %+v, want them unchanged: %+v", after, before)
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
				s.Errorf("guest %d is %+v, want name %q, workload \"main\" and replica %d",
					i, g, provider.GuestName("web", "main", int32(i)), i)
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
			s.Errorf("Apply for %s with the same identity returned code %q, want a RefusedError with code %s",
				name, code, provider.CodeIdentityTaken)
		}
		if err := p.Delete(s.Context(), others.Ref, 9); err == nil {
			s.Errorf("Delete for %s with the same identity succeeded, want an error", name)
		}
		if o := s.observe(p, others.Ref); len(o.Guests) > 0 || o.Ledger != nil {
			s.Errorf("Observe for %s with the same identity returned ledger %+v and guests %+v, want neither",
				name, o.Ledger, o.Guests)
		}
	}
	elsewhere := s.deployment(func(d *provider.Deployment) { d.Workspace = "red" })
	s.must(s.apply(s.Context(), p, elsewhere, 1))
	s.running(p, elsewhere.Ref, 1)
	s.must(p.Delete(s.Context(), elsewhere.Ref, 2))
	if after := s.running(p, d.Ref, 1); !reflect.DeepEqual(after, before) {
		s.Errorf("after calls for other deployments, the guests are %+v, want them unchanged: %+v", after, before)
	}
}

func (s *suite) canceled() {
	p, d := s.Provider(), s.deployment(replicas(2))
	ctx, cancel := context.WithCancel(s.Context())
	cancel()
	if err := s.apply(ctx, p, d, 1); err == nil {
		s.Error("Apply with a canceled context succeeded, want an error")
	}
	s.must(s.apply(s.Context(), p, d, 1))
	s.running(p, d.Ref, 2)
}
