package contracttest

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// limitCases require a PDS with rate limits.
var limitCases = []testCase{
	{"WritePointsAreReported", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		mustPut(t, c, key(t), "A", absent)
		first, ok := c.Budget().WritePoints(c.DID())
		if !ok || first.Limit <= 0 || first.Left >= first.Limit || !first.Reset.After(time.Now()) {
			t.Fatalf("points after a put = %+v, %v; want a partly used limit that resets in the future", first, ok)
		}
		mustPut(t, c, key(t), "B", atproto.Swap{Any: true})
		if second, ok := c.Budget().WritePoints(c.DID()); !ok || second.Left >= first.Left {
			t.Errorf("points after a second put = %+v, want fewer left than in %+v", second, first)
		}
	}},
	{"TooManyReadsAreLimitedWithAReset", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		// The limit is 3,000 requests in 5 minutes from one address.
		err := readUntilRefused(t, c, 4000)
		if err == nil {
			t.Fatal("4,000 requests succeeded, want a rate limit error")
		}
		if after := atproto.RetryAfter(err); after <= 0 || after > 5*time.Minute {
			t.Errorf("RetryAfter = %s, want between 0 and 5 minutes: %v", after, err)
		}
		if c.Budget().PausedUntil().IsZero() {
			t.Error("the host is not paused")
		}
		_, err = c.PutRecord(t.Context(), key(t), value("B"), absent)
		wantErr(t, err, atproto.ErrRateLimited)
	}},
}

// readUntilRefused sends concurrent reads until one is rate limited, and returns that error. It
// returns nil if all reads succeed.
func readUntilRefused(t *testing.T, c *atproto.Client, most int) error {
	t.Helper()
	var sent atomic.Int64
	var refused atomic.Pointer[error]
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for refused.Load() == nil && sent.Add(1) <= int64(most) {
				_, err := c.LatestCommit(t.Context())
				if errors.Is(err, atproto.ErrRateLimited) {
					refused.CompareAndSwap(nil, &err)
				} else if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if p := refused.Load(); p != nil {
		return *p
	}
	return nil
}
