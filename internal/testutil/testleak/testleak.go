// Package testleak fails a package's tests when they leave a goroutine behind.
package testleak

import (
	"fmt"
	"os"
	"time"

	"go.uber.org/goleak"
)

// leakTimeout is how long a goroutine may take to stop. goleak's own timeout is less than half a
// second, and a busy machine may not schedule the goroutine at all in that time.
const leakTimeout = time.Minute

// Main implements a package's TestMain and never returns. It runs the tests. If they pass, it
// checks for leaks, and fails the run if any goroutine is still running. Goroutines that match the
// "ignore" options do not count.
func Main(m goleak.TestingM, ignore ...goleak.Option) {
	code := m.Run()
	if code == 0 {
		if err := Find(ignore...); err != nil {
			fmt.Fprintln(os.Stderr, "goroutines left behind:", err)
			code = 1
		}
	}
	os.Exit(code)
}

// Find waits until all goroutines have stopped, except for those that match the ignore options.
// After a timeout, it returns an error that lists the remaining goroutines.
func Find(ignore ...goleak.Option) error { return find(time.Now().Add(leakTimeout), ignore...) }

// find checks for leaks repeatedly until the given time. It always checks at least once.
func find(end time.Time, ignore ...goleak.Option) error {
	for {
		if err := goleak.Find(ignore...); err == nil || time.Now().After(end) {
			return err
		}
	}
}
