package objectdb

import (
	"testing"
	"time"
)

// An intent whose owner's clock is far ahead expires all the same: once this process
// has seen it for a whole term.
func TestExpiryByOurOwnClock(t *testing.T) {
	e := newExpiry(time.Minute)
	now := time.Now()
	it := &Intent{Nonce: "n", Deadline: now.Add(time.Hour)}
	for _, c := range []struct {
		after time.Duration
		want  bool
	}{{0, false}, {time.Minute, false}, {time.Minute + 1, true}} {
		if got := e.expired("k", it, now.Add(c.after)); got != c.want {
			t.Errorf("after %s: %v", c.after, got)
		}
	}
	if e.expired("k", &Intent{Nonce: "m", Deadline: it.Deadline}, now.Add(time.Hour)) {
		t.Error("another intent inherits the time")
	}
}
