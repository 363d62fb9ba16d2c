package objectdb

import (
	"testing"
	"time"
)

// In this test, an intent has a distant deadline because its writer's clock is far ahead. The
// intent must still expire when Config.Term has passed since this process first saw it.
func TestExpiryByOurOwnClock(t *testing.T) {
	e := newExpiry(time.Minute)
	now := time.Now()
	it := &Intent{Nonce: "n", Deadline: now.Add(time.Hour)}
	for _, c := range []struct {
		after time.Duration
		want  bool
	}{{0, false}, {time.Minute, false}, {time.Minute + 1, true}} {
		if got := e.expired("k", it, now.Add(c.after)); got != c.want {
			t.Errorf("after %s: expired = %v, want %v", c.after, got, c.want)
		}
	}
	if e.expired("k", &Intent{Nonce: "m", Deadline: it.Deadline}, now.Add(time.Hour)) {
		t.Error("a new intent at the same key is already expired")
	}
}
