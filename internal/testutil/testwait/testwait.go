// Package testwait waits for conditions in tests.
package testwait

import (
	"testing"
	"time"
)

// Timeout is the timeout for a condition that must eventually become true. It can be long, because
// only a failing test waits that long.
const Timeout = 2 * time.Minute

// The pause between two polls is as long as the last poll took, within these bounds. Slow polls are
// therefore spaced out, and never cause most of a server's load.
const (
	shortest = 10 * time.Millisecond
	longest  = 100 * time.Millisecond
)

// Until polls until ok returns nil. After Timeout, it fails the test with the last error from ok.
func Until(t testing.TB, what string, ok func() error) {
	t.Helper()
	Within(t, Timeout, what, ok)
}

// Within is like Until with a custom timeout, for conditions that normally take minutes.
func Within(t testing.TB, timeout time.Duration, what string, ok func() error) {
	t.Helper()
	if err := until(time.Now().Add(timeout), ok); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// until calls ok repeatedly, and returns when ok succeeds or the end time has
// passed. A single slow call can use up all of the time. The function therefore gives up only if a
// call starts after the end time and still fails.
func until(end time.Time, ok func() error) error {
	for {
		begin := time.Now()
		last := begin.After(end)
		if err := ok(); err == nil || last {
			return err
		}
		time.Sleep(min(max(time.Since(begin), shortest), longest))
	}
}
