package objectdb

import (
	"testing"
	"time"
)

// An intent expires once this process has observed it for the duration of Config.Term, even if the
// clock of the intent's owner is far ahead.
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
