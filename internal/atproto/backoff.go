package atproto

import (
	"math/rand/v2"
	"time"
)

// readBackoff returns the delay before a query is retried. The first delay is 50 to 150 ms, and the
// delay doubles with each attempt. The delays are short because a user is waiting for the result.
func readBackoff(attempt int) time.Duration {
	base := 100 * time.Millisecond << min(attempt-1, 5)
	return base/2 + rand.N(base)
}
