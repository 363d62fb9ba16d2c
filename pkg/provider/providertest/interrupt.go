package providertest

import (
	"fmt"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// leastSteps of an order.
const leastSteps = 5

// cutOff ends controllers at each step of an order. The next one makes of it what it was to be:
// no guest is there twice, none is left, and a deletion that was begun is never undone.
func (s *suite) cutOff() {
	if s.Interrupt == nil {
		s.Skip("what is ordered happens at once: there is nothing to cut off")
	}
	for _, what := range []string{"apply", "delete"} {
		for steps := 0; s.cutAt(what, steps); steps++ {
			if s.Failed() {
				return
			}
		}
	}
}

// cutAt one step; false: the order has ended before.
func (s *suite) cutAt(what string, steps int) bool {
	s.Helper()
	d := s.deployment(func(d *provider.Deployment) {
		d.Identity = fmt.Sprint(what, "-", steps)
		d.Name = d.Identity
	}, s.idle)
	order := func(p provider.Provider) error { return s.apply(s.Context(), p, d, 1) }
	if what == "delete" {
		s.must(order(s.Provider()))
		order = func(p provider.Provider) error { return p.Delete(s.Context(), d.Ref, 1) }
	}
	more := s.Interrupt(steps, order)
	if !more && steps < leastSteps {
		s.Errorf("%s has only %d steps", what, steps)
	}
	next := s.Provider()
	begun := s.observe(next, d.Ref).Ledger
	err := s.apply(s.Context(), next, d, 2)
	if begun != nil && begun.Deleting {
		if code, refused := provider.CodeOf(err); !refused || code != provider.CodeIdentityUsed {
			s.Errorf("%s, cut off at step %d: an order to make guests: %v", what, steps, err)
		}
	} else if guests, _ := s.Inventory(); err != nil || len(guests) != 1 {
		s.Errorf("%s, cut off at step %d: %v, guests %q", what, steps, err, guests)
	}
	s.must(next.Delete(s.Context(), d.Ref, 3))
	s.gone(next, d, 4)
	s.nothingLeft(fmt.Sprintf("%s, cut off at step %d", what, steps))
	return more
}
