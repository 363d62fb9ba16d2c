package framework

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

const (
	// activityWindow is how long a deployment counts as active after its last progress. In a large burst,
	// the deployments take turns at each step, so a shorter time would count only a few of them.
	activityWindow = maxStretchedBatch
	// maxStretchedBatch is the longest duration to which the Stretch method extends a batch
	// interval.
	maxStretchedBatch = time.Minute
)

// Activity tracks which deployments are making progress, and lengthens their batch intervals.
//
// Active deployments share the controllers, so each deployment takes longer when more are active.
// If the batch interval were fixed, a slower deployment would also need more batches. The total
// work would then grow quadratically with the number of deployments.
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

// Stretch records that a deployment has made progress, and returns the deployment's batch interval.
// The size argument is the deployment's number of contracts. The result is batch * total / size,
// where total is the number of contracts in the workspace's active deployments. A deployment is
// active if it has made progress recently.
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
