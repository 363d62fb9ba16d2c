package providertest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// RunPool runs the suite for a provider that implements [provider.Pooler]. It calls harness once
// for each test.
//
// Harness.Inventory must include pooled guests. The string that it returns for a guest must not
// change when the guest moves from the pool to a deployment.
func RunPool(t *testing.T, harness func(t *testing.T) Harness) {
	for _, c := range []struct {
		name string
		test func(*poolSuite)
	}{
		{"each guest is handed over once and without a restart", (*poolSuite).handOver},
		{"other calls leave the pool unchanged", (*poolSuite).otherCalls},
		{"the next call completes an interrupted hand-over", (*poolSuite).interruptedHandOver},
		{"a deletion finds the guest of an interrupted hand-over", (*poolSuite).deletedHandOver},
		{"the next call completes an interrupted change of the pool", (*poolSuite).interruptedPool},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(&poolSuite{&suite{t, harness(t)}}) })
	}
}

type poolSuite struct{ *suite }

var poolRef = provider.PoolRef{Workspace: "default", Name: "offer"}

func (s *poolSuite) pooler(p provider.Provider) provider.Pooler {
	s.Helper()
	pooler, ok := p.(provider.Pooler)
	if !ok {
		s.Fatalf("%T does not implement provider.Pooler", p)
	}
	return pooler
}

// setPool requests a pool of n guests that match the suite's deployments.
func (s *poolSuite) setPool(p provider.Provider, n int) (provider.PoolStatus, error) {
	s.Helper()
	plan, err := p.Plan(s.deployment())
	s.must(err)
	guests := slices.Repeat([]provider.PooledGuest{provider.PooledGuestFor(&plan.Guests[0])}, n)
	return s.pooler(p).SetPool(s.Context(), &provider.Pool{PoolRef: poolRef, Guests: guests})
}

// fill waits until the pool has n ready guests, and returns all running guests.
func (s *poolSuite) fill(n int) []string {
	s.Helper()
	p := s.Provider()
	for want := min(1, n); want <= n; want++ { // Each guest gets the full timeout.
		testwait.Until(s, "waiting for the pool", func() error {
			status, err := s.setPool(p, n)
			if err == nil && (status.Ready < want || status.Ready > n) {
				err = fmt.Errorf("the status is %+v, want %d to %d ready guests", status, want, n)
			}
			return err
		})
	}
	return s.guests()
}

func (s *poolSuite) guests() []string {
	guests, _ := s.Inventory()
	return slices.Sorted(slices.Values(guests))
}

// contract returns a new deployment with its own SSH key. It does not apply the deployment.
func (s *poolSuite) contract(name string) *powered {
	return s.newPowered(func(d *provider.Deployment) { d.Name, d.Identity = name, name })
}

// cleanUp deletes the pool and the deployments, and checks that nothing is left.
func (s *poolSuite) cleanUp(when string, contracts ...*powered) {
	s.Helper()
	for _, c := range contracts {
		s.must(c.p.Delete(s.Context(), c.d.Ref, c.token+1))
	}
	s.fill(0)
	s.nothingLeft(when)
	if refs, err := s.pooler(s.Provider()).Pools(s.Context()); err != nil || len(refs) > 0 {
		s.Errorf("%s, Pools returned %v and %v, want no pools", when, refs, err)
	}
}

func (s *poolSuite) handOver() {
	pooled := s.fill(2)
	if refs, err := s.pooler(s.Provider()).Pools(s.Context()); err != nil || !slices.Equal(refs, []provider.PoolRef{poolRef}) {
		s.Errorf("Pools returned %v and %v, want only %v", refs, err, poolRef)
	}
	contracts, results := []*powered{s.contract("a"), s.contract("b"), s.contract("c")}, make(chan error)
	for _, c := range contracts {
		c.token = 1
		plan, err := c.p.Plan(c.d)
		s.must(err)
		go func() { results <- c.p.Apply(s.Context(), c.d, plan, 1) }()
	}
	s.must(errors.Join(<-results, <-results, <-results))
	hostKeys := map[string]bool{}
	for _, c := range contracts {
		hostKeys[s.running(c.p, c.d.Ref, 1)[0].SSHHostKeys[0]] = true
		s.must(c.run("test ! -e /root/used && touch /root/used && sync"))
	}
	all := s.guests()
	if len(all) != 3 || len(hostKeys) != 3 || !slices.Contains(all, pooled[0]) || !slices.Contains(all, pooled[1]) {
		s.Fatalf("three deployments have the guests %q and %d host keys, want the pooled guests %q, one more, and three keys", all, len(hostKeys), pooled)
	}
	if left := s.fill(0); !slices.Equal(left, all) {
		s.Fatalf("after the pool was deleted, Inventory lists guests %q, want them unchanged: %q", left, all)
	}

	for _, c := range contracts[:2] { // At least one of them has a guest from the pool.
		before := s.running(c.p, c.d.Ref, 1)[0]
		c.set(provider.Power{RestartToken: "1"})
		if after := s.running(c.p, c.d.Ref, 1)[0]; !slices.Equal(after.SSHHostKeys, before.SSHHostKeys) || !slices.Equal(after.Endpoints, before.Endpoints) {
			s.Errorf("after a restart, the guest is %+v, want it unchanged: %+v", after, before)
		}
		s.must(c.run("test -e /root/used"))
	}
	s.cleanUp("after all deployments were deleted", contracts...)
}

func (s *poolSuite) otherCalls() {
	stale := s.contract("stale")
	stale.token = 4
	stale.set(provider.Power{Stopped: true})
	pooled := s.fill(1)
	provider.Power{}.CopyTo(stale.d.Spec)
	if err := s.apply(s.Context(), stale.p, stale.d, 4); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("Apply with a stale token returned %v, want ErrStaleToken", err)
	}
	deleted := s.contract("deleted")
	s.must(deleted.p.Delete(s.Context(), deleted.d.Ref, 1))
	s.gone(deleted.p, deleted.d, 2)
	larger, elsewhere := s.contract("larger"), s.contract("elsewhere")
	memory := resource.MustParse("256Mi")
	if m := s.Workload.Memory; m != nil {
		memory.Add(*m)
	}
	larger.d.Spec.Workloads[0].Memory, elsewhere.d.Workspace = &memory, "red"
	for _, c := range []*powered{larger, elsewhere} {
		c.set(provider.Power{})
		s.must(c.p.Delete(s.Context(), c.d.Ref, c.token))
	}
	testwait.Until(s, "waiting for the other guests to be deleted", func() error {
		if guests := s.guests(); !slices.Equal(guests, pooled) {
			return fmt.Errorf("the inventory lists guests %q, want only the pooled guest %q", guests, pooled)
		}
		return nil
	})
	if status, err := s.setPool(s.Provider(), 1); err != nil || status.Ready != 1 {
		s.Errorf("SetPool returned %+v and %v, want one ready guest", status, err)
	}
	s.cleanUp("after the pool was deleted", stale)
}

// atEachStep simulates a crash at each step of moving a guest from the pool to a deployment. After
// each crash, it passes that deployment and the formerly pooled guest to the callback.
func (s *poolSuite) atEachStep(check func(c *powered, pooled []string, when string)) {
	if s.Interrupt == nil {
		s.Skip("provider calls are atomic, so there is nothing to interrupt")
	}
	for steps, more := 0, true; more && !s.Failed(); steps++ {
		pooled, c := s.fill(1), s.contract(fmt.Sprint("step-", steps))
		c.d.Spec.Workloads[0].Ports = []v1alpha1.WorkloadPort{{Name: "http", Port: 48080}}
		c.token = 1
		more = s.Interrupt(steps, func(p provider.Provider) error { return s.apply(s.Context(), p, c.d, 1) })
		if !more && steps == 0 {
			s.Error("the hand-over completed without any step")
		}
		check(c, pooled, fmt.Sprint("after a crash at step ", steps))
	}
}

// interruptedHandOver crashes the hand-over of a pooled guest. A second deployment then tries to
// take the guest before the first deployment is applied again.
func (s *poolSuite) interruptedHandOver() {
	s.atEachStep(func(first *powered, pooled []string, when string) {
		second := s.contract(first.d.Name + "-rival")
		second.set(provider.Power{})
		first.set(provider.Power{})
		s.must(first.run("test ! -e /root/used && touch /root/used"))
		all := s.fill(0)
		if len(all) != 2 || !slices.Contains(all, pooled[0]) {
			s.Fatalf("%s, two deployments have the guests %q, want the pooled guest %q and one more", when, all, pooled)
		}
		s.must(second.p.Delete(s.Context(), second.d.Ref, second.token))
		s.must(first.run("test -e /root/used"))
		s.cleanUp(when, first)
	})
}

func (s *poolSuite) deletedHandOver() {
	s.atEachStep(func(c *powered, _ []string, when string) { s.cleanUp(when, c) })
}

func (s *poolSuite) interruptedPool() {
	if s.Interrupt == nil {
		s.Skip("provider calls are atomic, so there is nothing to interrupt")
	}
	for _, size := range []int{1, 0} {
		for steps, more := 0, true; more && !s.Failed(); steps++ {
			_, err := s.setPool(s.Provider(), 1-size)
			s.must(err)
			more = s.Interrupt(steps, func(p provider.Provider) error {
				_, err := s.setPool(p, size)
				return err
			})
			when := fmt.Sprintf("after SetPool for %d guests crashed at step %d", size, steps)
			_, err = s.setPool(s.Provider(), size)
			if guests := s.guests(); err != nil || len(guests) > 1 {
				s.Errorf("%s, SetPool returned %v and the guests are %q, want at most one guest", when, err, guests)
			}
			s.cleanUp(when)
		}
	}
}
