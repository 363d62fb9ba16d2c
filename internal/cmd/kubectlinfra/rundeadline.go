package kubectlinfra

import (
	"context"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/client/provision"
)

const (
	// extendInterval is the time between two extensions of the deadline. The rest of the lifetime remains for retries.
	extendInterval = 20 * time.Minute
	// extendRetryDelay is the pause after an extension has failed.
	extendRetryDelay = 30 * time.Second
)

// started returns the time at which the guest was requested. Round(0) strips the monotonic clock
// reading, so that comparisons use the wall clock. The monotonic clock stops while this machine
// sleeps, but the guest's lifetime keeps running.
func (r *runSession) started() time.Time { return r.progress.started.Round(0) }

// expiry returns the time at which the guest's lifetime ends.
func (r *runSession) expiry() time.Time { return r.started().Add(time.Duration(r.ttl.Load())) }

func (r *runSession) lifetime() string { return duration.HumanDuration(time.Duration(r.ttl.Load())) }

// keepExtending keeps the guest's deadline ahead until stop is called. It looks at the clock every second,
// because a timer would not count the time in which this machine sleeps.
func (r *runSession) keepExtending(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var extending sync.WaitGroup
	extending.Go(func() {
		for {
			pause, err := time.Second, r.extendIfDue(ctx)
			if apierrors.IsForbidden(err) {
				fmt.Fprintf(r.Err, "Warning: the guest ends at %s, because you may not extend its deadline; next time, specify a longer --ttl (%v)\n",
					r.expiry().Format(time.TimeOnly), err)
				return
			} else if err != nil {
				pause = extendRetryDelay
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}
		}
	})
	return func() {
		cancel()
		extending.Wait()
	}
}

// extendIfDue gives the guest its first lifetime again, counted from now. A guest whose deadline has passed is already ending.
func (r *runSession) extendIfDue(ctx context.Context) error {
	now := r.Clock.Now()
	if left := r.expiry().Sub(now); left <= 0 || left > r.options.ttl-extendInterval {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ttl, err := provision.ExtendTemporary(ctx, r.client, r.target.Name, now.Sub(r.started())+r.options.ttl)
	if err == nil {
		r.ttl.Store(int64(ttl))
	}
	return err
}
