package budget

import (
	"fmt"
	"time"
)

// RefusedError means that a request was not sent, either because it would have waited too long or
// because the PDS has returned 429. Package atproto converts this error to an
// atproto.RateLimitError.
type RefusedError struct {
	// Host is the PDS to which the Budget applies.
	Host string
	// RetryAfter is how long to wait before retrying. It is at least one second.
	RetryAfter time.Duration
}

// Error implements error.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("requests to %s are paused for %s", e.Host, e.RetryAfter.Round(time.Second))
}
