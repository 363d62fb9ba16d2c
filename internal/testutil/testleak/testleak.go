// Package testleak fails a package's tests when they leave a goroutine behind.
package testleak

import (
	"fmt"
	"os"
	"time"

	"go.uber.org/goleak"
)

// leakTimeout is how long a goroutine may take to stop. goleak itself waits for less than half a
// second, during which a busy machine may not schedule the goroutine at all.
const leakTimeout = time.Minute

// Main implements a package's TestMain and never returns. It runs the tests and, if they pass,
// fails if a goroutine remains that ignore does not match.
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

// Find waits until all goroutines that ignore does not match have stopped. After a timeout, it
// returns an error that lists them.
func Find(ignore ...goleak.Option) error { return find(time.Now().Add(leakTimeout), ignore...) }

// find checks for leaks until end, and at least once.
func find(end time.Time, ignore ...goleak.Option) error {
	for {
		if err := goleak.Find(ignore...); err == nil || time.Now().After(end) {
			return err
		}
	}
}
