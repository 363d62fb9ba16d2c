package providertest

import (
	"errors"
	"fmt"
	"sync/atomic"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// orphans checks that a controller can clean up existing guests whose ManagedDeployment is missing.
// Notify must report the Ref of those guests, and that Ref must be enough to delete all of the
// deployment's resources.
func (s *suite) orphans() {
	d := s.deployment(s.idle)
	s.must(s.apply(s.Context(), s.Provider(), d, 7))
	next := s.Provider()
	var reported atomic.Pointer[provider.Ref]
	defer next.Notify(func(r provider.Ref) { reported.Store(&r) })()
	testwait.Until(s, "waiting for Notify to report the existing deployment", func() error {
		if reported.Load() == nil {
			return errors.New("the callback was not called")
		}
		return nil
	})
	r := *reported.Load()
	l := s.observe(next, r).Ledger
	if r != d.Ref || l == nil {
		s.Fatalf("Notify reported %+v with ledger %+v, want %+v with a ledger", r, l, d.Ref)
	}
	s.must(next.Delete(s.Context(), r, l.Token+1))
	s.nothingLeft("after Delete")
}

// idle makes a deployment use Harness.Idle as its workload, if that field is set. Use it in tests
// that do not wait for a guest to run.
func (s *suite) idle(d *provider.Deployment) {
	if s.Idle != nil {
		d.Spec.Workloads[0] = *s.Idle
		d.Spec.Workloads[0].Name = "main"
	}
}

// nothingLeft waits until all guests and all other resources are deleted.
func (s *suite) nothingLeft(when string) {
	s.Helper()
	testwait.Until(s, when, func() error {
		if guests, others := s.Inventory(); len(guests)+len(others) > 0 {
			return fmt.Errorf("the inventory lists guests %q and other resources %q, want none", guests, others)
		}
		return nil
	})
}
