package framework

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

const (
	// activityWindow is how long a deployment counts as active after its last progress.
	activityWindow = 10 * time.Second
	// maxStretchedBatch is the longest duration to which the Stretch method extends a batch
	// interval.
	maxStretchedBatch = time.Minute
)

// Activity tracks the deployments whose contracts are making progress, in order to lengthen their
// batch intervals.
//
// Active deployments share the controllers, so the more there are, the longer each one takes. With
// a fixed batch interval, a deployment that takes longer also needs more batches. The total work
// would then grow with the square of the number of deployments.
type Activity struct {
	// Clock is required.
	Clock clock.PassiveClock

	mu     sync.Mutex // guards active
	active map[activityKey]progress
}

type activityKey struct{ workspace, deployment string }

// progress stores the time of a deployment's latest progress. The size field is the deployment's
// number of contracts.
type progress struct {
	size int
	at   time.Time
}

// Stretch registers that a deployment has made progress, and returns the batch interval to use for
// it. The size argument is the deployment's number of contracts. The result is the given interval
// divided by the deployment's share of all active contracts in the workspace. Deployments that have
// made no recent progress do not count as active.
func (a *Activity) Stretch(workspace, deployment string, size int, batch time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.active == nil {
		a.active = map[activityKey]progress{}
	}
	now, total := a.Clock.Now(), 0
	size = max(size, 1)
	a.active[activityKey{workspace, deployment}] = progress{size, now}
	for k, p := range a.active {
		if now.Sub(p.at) > activityWindow {
			delete(a.active, k)
		} else if k.workspace == workspace {
			total += p.size
		}
	}
	return max(batch, min(batch*time.Duration(total)/time.Duration(size), maxStretchedBatch))
}
