package budget

import (
	"fmt"
	"time"
)

// RefusedError is the answer to a request that isn't sent: its turn would come too late, or the
// PDS has said 429. Package atproto makes an atproto.RateLimitError of it.
type RefusedError struct {
	// Host whose Budget it is.
	Host string
	// RetryAfter is how long to wait from now; at least a second.
	RetryAfter time.Duration
}

// Error implements error.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("requests to %s are paused for %s", e.Host, e.RetryAfter.Round(time.Second))
}
