package providertest

import (
	"fmt"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// minSteps is the minimum number of steps that an Apply or Delete call must have.
const minSteps = 5

// interruptedCalls crashes a controller at each step of an Apply call and of a Delete call. The next controller must reach
// the desired state: no guest is duplicated, no guest is leaked, and a deletion that has begun is never undone.
func (s *suite) interruptedCalls() {
	if s.Interrupt == nil {
		s.Skip("provider calls are atomic, so there is nothing to interrupt")
	}
	for _, what := range []string{"apply", "delete"} {
		for steps := 0; s.crashAt(what, steps); steps++ {
			if s.Failed() {
				return
			}
		}
	}
}

// crashAt crashes a call after the given number of steps and checks the recovery. It returns false if the call
// completed before that step.
func (s *suite) crashAt(what string, steps int) bool {
	s.Helper()
	d := s.deployment(func(d *provider.Deployment) {
		d.Identity = fmt.Sprint(what, "-", steps)
		d.Name = d.Identity
	}, s.idle)
	call := func(p provider.Provider) error { return s.apply(s.Context(), p, d, 1) }
	if what == "delete" {
		s.must(call(s.Provider()))
		call = func(p provider.Provider) error { return p.Delete(s.Context(), d.Ref, 1) }
	}
	more := s.Interrupt(steps, call)
	if !more && steps < minSteps {
		s.Errorf("%s completed after %d steps, want at least %d", what, steps, minSteps)
	}
	next := s.Provider()
	begun := s.observe(next, d.Ref).Ledger
	err := s.apply(s.Context(), next, d, 2)
	if begun != nil && begun.Deleting {
		if code, refused := provider.CodeOf(err); !refused || code != provider.CodeIdentityUsed {
			s.Errorf("after %s crashed at step %d, Apply returned %v, want a RefusedError with code %s",
				what, steps, err, provider.CodeIdentityUsed)
		}
	} else if guests, _ := s.Inventory(); err != nil || len(guests) != 1 {
		s.Errorf("after %s crashed at step %d, Apply returned %v and the guests are %q, want no error and one guest",
			what, steps, err, guests)
	}
	s.must(next.Delete(s.Context(), d.Ref, 3))
	s.gone(next, d, 4)
	s.nothingLeft(fmt.Sprintf("after %s crashed at step %d and Delete completed", what, steps))
	return more
}
