package providertest

import (
	"errors"
	"fmt"
	"sync/atomic"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// orphans has a controller come that knows of no deployment. It is told of the one that is there,
// and by that alone can delete all of it.
func (s *suite) orphans() {
	d := s.deployment(s.idle)
	s.must(s.apply(s.Context(), s.Provider(), d, 7))
	next := s.Provider()
	var told atomic.Pointer[provider.Ref]
	defer next.Notify(func(r provider.Ref) { told.Store(&r) })()
	testwait.Until(s, "word of the guests that are there", func() error {
		if told.Load() == nil {
			return errors.New("there is none")
		}
		return nil
	})
	r := *told.Load()
	l := s.observe(next, r).Ledger
	if r != d.Ref || l == nil {
		s.Fatalf("told of %+v, whose ledger is %+v", r, l)
	}
	s.must(next.Delete(s.Context(), r, l.Token+1))
	s.nothingLeft("after the deletion")
}

// idle makes guests that are only ordered.
func (s *suite) idle(d *provider.Deployment) {
	if s.Idle != nil {
		d.Spec.Workloads[0] = *s.Idle
		d.Spec.Workloads[0].Name = "main"
	}
}

// nothingLeft waits for the end of all that was made.
func (s *suite) nothingLeft(when string) {
	s.Helper()
	testwait.Until(s, when, func() error {
		if guests, others := s.Inventory(); len(guests)+len(others) > 0 {
			return fmt.Errorf("left are %q and %q", guests, others)
		}
		return nil
	})
}
