package storage

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
	"k8s.io/apimachinery/pkg/util/wait"
)

const (
	// attemptTimeout limits an attempt that keeps transferring data.
	attemptTimeout = 10 * time.Minute
	// quickRetries is the number of requests that the S3 client makes in one attempt, within about a second.
	quickRetries = 3
	// maxOutage is how long a server may refuse a request as temporarily impossible.
	maxOutage = 90 * time.Second
	// maxRetryDelay limits the delay between two attempts, before its jitter.
	maxRetryDelay = 3 * time.Second
)

// retry repeats an attempt while the server reports a temporary failure, and returns the last error. If the connection
// fails, the cause is more often a wrong url, so retry repeats the attempt only once.
func retry(ctx context.Context, attempt func(context.Context) error) error {
	var firstFailure time.Time
	var last error
	for delay := 100 * time.Millisecond; ; delay = min(2*delay, maxRetryDelay) {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := attempt(limited)
		cancel()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return cmp.Or(last, err)
		case last == nil:
			firstFailure = time.Now()
		}
		if statusOf(err) == 0 {
			if last != nil && statusOf(last) == 0 || time.Since(began) >= maxOutage {
				return err
			}
		} else if !isTemporary(statusOf(err)) || time.Since(firstFailure) >= maxOutage {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(wait.Jitter(delay, 1)):
			last = err
		}
	}
}

// statusOf returns 0 unless the error is a server's answer.
func statusOf(err error) int { return minio.ToErrorResponse(err).StatusCode }

func isTemporary(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusBadGateway,
		http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}
