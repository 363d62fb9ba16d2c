package reserve

import (
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// RefusedError is the error for a write that would spend reserved points. It matches
// atproto.ErrRateLimited. Its message stays the same throughout a rate limit window, so the message
// is suitable for a status condition.
type RefusedError struct {
	atproto.RateLimitError
	// Reset is when the PDS grants new points.
	Reset time.Time
}

// Error implements error.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("the account is close to the rate limit of %s, and its remaining write points are reserved for releasing guests; retry after %s",
		e.Host, e.Reset.UTC().Format(time.RFC3339))
}

// Unwrap returns the rate limit error, which has the retry delay.
func (e *RefusedError) Unwrap() error { return &e.RateLimitError }
