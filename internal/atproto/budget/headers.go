package budget

import (
	"net/http"
	"strconv"
	"time"
)

// RetryAfter returns the delay that a PDS requests. The result is at least one second and at most
// one day. The delay comes from one of two headers:
//
//   - Retry-After contains a number of seconds or a date.
//   - RateLimit-Reset contains a Unix time if the reference PDS sends it. The IETF draft specifies
//     a number of seconds instead.
func RetryAfter(h http.Header, now time.Time) time.Duration {
	var d time.Duration
	if t, ok := resetOf(h, now); ok {
		d = t.Sub(now)
	}
	if v := h.Get("Retry-After"); v != "" {
		if n, err := strconv.ParseInt(v, 10, 32); err == nil {
			d = max(d, time.Duration(n)*time.Second)
		} else if t, err := http.ParseTime(v); err == nil {
			d = max(d, t.Sub(now))
		}
	}
	return min(max(d, time.Second), 24*time.Hour)
}

// epochSeconds is the smallest value of RateLimit-Reset that is treated as a Unix time instead of a
// duration.
const epochSeconds = 1_000_000_000

// resetOf reads RateLimit-Reset.
func resetOf(h http.Header, now time.Time) (time.Time, bool) {
	n, err := strconv.ParseInt(h.Get("RateLimit-Reset"), 10, 64)
	if err != nil || n < 0 || n > 100*epochSeconds {
		return time.Time{}, false
	}
	if n >= epochSeconds {
		return time.Unix(n, 0), true
	}
	return now.Add(time.Duration(n) * time.Second), true
}

// pointsOf reads RateLimit-Limit and RateLimit-Remaining.
func pointsOf(h http.Header) (limit, left int, ok bool) {
	limit, err1 := strconv.Atoi(h.Get("RateLimit-Limit"))
	left, err2 := strconv.Atoi(h.Get("RateLimit-Remaining"))
	return limit, left, err1 == nil && err2 == nil && limit > 0
}
