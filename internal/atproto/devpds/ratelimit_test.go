package devpds

import (
	"testing"
	"time"
)

// Each write costs points, and an account has a limited number of points per hour and per day.
// Writes must fail when the points are used up, and must succeed again in the next hour or day. A
// rejected write must also cost points.
func TestLimitWindows(t *testing.T) {
	now := newFakeClock()
	_, c := memory(t, Config{Clock: now, AccessTTL: 48 * time.Hour, Limits: Limits{Enabled: true, WriteHour: 10, WriteDay: 25}})
	for i := range 5 {
		c.put("a", object{"n": i}).want(t, 200, "")
	}
	r := c.put("a", object{"n": 5}).want(t, 429, "RateLimitExceeded")
	if r.header.Get("Retry-After") != "3600" || r.header.Get("RateLimit-Limit") != "10" || r.header.Get("RateLimit-Remaining") != "0" {
		t.Errorf("headers = %v, want Retry-After 3600 and 0 of 10 points remaining", r.header)
	}
	c.remove("a").want(t, 429, "RateLimitExceeded")
	c.read("a").want(t, 200, "")

	now.step(time.Hour)
	for i := range 5 { // 13 of the 25 daily points are already spent
		c.put("a", object{"n": -i - 1}).want(t, 200, "")
	}
	now.step(time.Hour)
	c.put("a", object{"n": 1}).want(t, 200, "")
	r = c.put("a", object{"n": 2}).want(t, 429, "RateLimitExceeded")
	if r.header.Get("RateLimit-Limit") != "25" {
		t.Errorf("headers = %v, want the daily limit of 25", r.header)
	}
	now.step(23 * time.Hour)
	c.put("a", object{"n": 2}).want(t, 200, "")
}

// TestLimitsPerAccount checks that each account has its own rate limit for writes.
func TestLimitsPerAccount(t *testing.T) {
	s, c := memory(t, Config{
		Accounts: []AccountConfig{{Handle: "alice.test"}, {Handle: "bob.test"}},
		Limits:   Limits{Enabled: true, WriteHour: 2},
	})
	bob := (&caller{t: t, h: c.h, base: c.base}).login(s.Accounts()[1])
	c.put("a", object{}).want(t, 200, "")
	c.put("a", object{}).want(t, 429, "RateLimitExceeded")
	bob.put("a", object{}).want(t, 200, "")
}
