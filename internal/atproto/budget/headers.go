package budget

import (
	"net/http"
	"strconv"
	"time"
)

// RetryAfter returns the delay that a PDS requests. The result is at least one second and at most
// one day. If no header states a delay, stated is false. The delay comes from one of two headers:
//
//   - Retry-After contains a number of seconds or a date.
//   - RateLimit-Reset contains a Unix time if the reference PDS sends it. The IETF draft specifies
//     a number of seconds instead. The header is ignored if its limit is not used up, because a
//     proxy or an entryway has then applied another limit.
func RetryAfter(h http.Header, now time.Time) (d time.Duration, stated bool) {
	_, left, limited := pointsOf(h)
	usedUp := !limited || left <= 0
	if t, ok := resetOf(h, now); ok && usedUp {
		d, stated = t.Sub(now), true
	}
	if v := h.Get("Retry-After"); v != "" {
		if n, err := strconv.ParseInt(v, 10, 32); err == nil {
			d, stated = max(d, time.Duration(n)*time.Second), true
		} else if t, err := http.ParseTime(v); err == nil {
			d, stated = max(d, t.Sub(now)), true
		}
	}
	return min(max(d, time.Second), 24*time.Hour), stated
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
