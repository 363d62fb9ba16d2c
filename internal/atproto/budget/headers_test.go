package budget

import (
	"net/http"
	"testing"
	"time"
)

func TestRetryAfter(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for _, tc := range []struct {
		header http.Header
		want   time.Duration
	}{
		{http.Header{}, time.Second},
		{http.Header{"Retry-After": {"7"}}, 7 * time.Second},
		{http.Header{"Retry-After": {"-7"}}, time.Second},
		{http.Header{"Retry-After": {"junk"}}, time.Second},
		{http.Header{"Retry-After": {now.Add(time.Minute).UTC().Format(http.TimeFormat)}}, time.Minute},
		{http.Header{"Ratelimit-Reset": {"1800000090"}}, 90 * time.Second},
		{http.Header{"Ratelimit-Reset": {"30"}}, 30 * time.Second},
		{http.Header{"Ratelimit-Reset": {"30"}, "Retry-After": {"40"}}, 40 * time.Second},
		{http.Header{"Ratelimit-Reset": {"1700000000"}}, time.Second},
		{http.Header{"Retry-After": {"99999999"}}, 24 * time.Hour},
	} {
		if got, _ := RetryAfter(tc.header, now); got != tc.want {
			t.Errorf("%v: %v, want %v", tc.header, got, tc.want)
		}
	}
}
