package testwait

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// TestUntil checks that polling stops when the condition is met. If the condition is never met, the
// result is the last poll's error. The condition is polled once more after the timeout, because a
// single slow poll may have used all of the time.
func TestUntil(t *testing.T) {
	const many = int(Timeout/shortest) + 2
	for name, c := range map[string]struct {
		succeedsAt int           // the poll that succeeds, or 0 if none does
		took       time.Duration // the duration of each poll
		polls      int
	}{
		"at once":                {succeedsAt: 1, polls: 1},
		"later":                  {succeedsAt: 3, polls: 3},
		"never":                  {polls: many},
		"after a slow poll":      {succeedsAt: 2, took: 2 * Timeout, polls: 2},
		"never, with slow polls": {took: 2 * Timeout, polls: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				polls := 0
				err := until(time.Now().Add(Timeout), func() error {
					time.Sleep(c.took)
					if polls++; polls == c.succeedsAt {
						return nil
					}
					return fmt.Errorf("look %d", polls)
				})
				if polls != c.polls {
					t.Errorf("got %d polls, want %d", polls, c.polls)
				}
				if want := fmt.Sprintf("look %d", c.polls); (err == nil) != (c.succeedsAt > 0) || err != nil && err.Error() != want {
					t.Errorf("error = %v, want nil on success and the last poll's error otherwise", err)
				}
			})
		})
	}
}
