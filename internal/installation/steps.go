package installation

import (
	"context"
	"fmt"
	"io"
	"time"

	"k8s.io/utils/clock"
)

// Steps prints each startup step and its duration.
type Steps struct {
	out   io.Writer
	clock clock.PassiveClock
	begin time.Time
}

// NewSteps returns a Steps that measures the total time from now.
func NewSteps(out io.Writer, clk clock.PassiveClock) *Steps {
	return &Steps{out: out, clock: clk, begin: clk.Now()}
}

// Do runs one step, and prints the step's name, its duration and the detail that f returns. If f
// fails, startup is aborted, so Do prints nothing and returns the error with the step's name.
func (s *Steps) Do(ctx context.Context, name string, f func(context.Context) (string, error)) error {
	start := s.clock.Now()
	detail, err := f(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	s.print(name, s.clock.Since(start), detail)
	return nil
}

// Done prints the total startup time.
func (s *Steps) Done(detail string) { s.print("ready", s.clock.Since(s.begin), detail) }

func (s *Steps) print(name string, d time.Duration, detail string) {
	// A closed console must not stop the server.
	_, _ = fmt.Fprintf(s.out, "%-20s %6d ms  %s\n", name, d.Milliseconds(), detail)
}
