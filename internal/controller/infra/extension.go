package infra

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

const (
	// recordTimeout limits one read of the record. It exceeds the server's own timeouts for
	// a record and its proof, so that a PDS that is only slow does not count as an outage.
	recordTimeout = 30 * time.Second
	// maxDeadlineDelay limits how long a deadline waits for its record. It is the window of the reference PDS's limit on requests.
	maxDeadlineDelay = 5 * time.Minute
)

// errStaleRead means that the server has answered without reading the record.
var errStaleRead = errors.New("the server has answered with the last known state")

// checkExtension makes the server ingest an edit whose event is late, such as a longer ttlSeconds. The next write of
// the status then fails with a conflict. It returns an error if the deadline must wait for another attempt.
//
// A deadline also applies during an outage. A rate limit is not an outage, and a stale answer may be the result of a rate limit.
func (r *reconciler) checkExtension(ctx context.Context, k Key, deadline time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	err := r.api.CheckRecord(ctx, k)
	if (apierrors.IsTooManyRequests(err) || errors.Is(err, errStaleRead)) && r.clock.Since(deadline) < maxDeadlineDelay {
		// The cause is not wrapped, because the queue would then obey its Retry-After, which can be a day.
		return errors.New("check whether the deadline was extended: " + err.Error())
	}
	return nil
}
