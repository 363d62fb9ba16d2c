package budget

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"
)

func TestPauseDoublesWhileItsLengthIsUnknown(t *testing.T) {
	for name, r := range map[string]Request{"read": read(), "write": write("did:a")} {
		t.Run(name, func(t *testing.T) {
			clk := testclock.NewFakeClock(start)
			b := New("h", Options{Clock: clk})
			refuse := func() time.Duration {
				for range 3 { // Concurrent requests get the same answer.
					b.Observe(r, http.StatusTooManyRequests, http.Header{})
				}
				wait := retryAfter(b.Acquire(t.Context(), r))
				clk.Step(wait)
				return wait
			}
			for _, seconds := range []float64{1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300} {
				require.InDelta(t, seconds, refuse().Seconds(), 0)
			}
			b.Observe(r, http.StatusOK, http.Header{})
			require.Equal(t, time.Second, refuse())
		})
	}
}
