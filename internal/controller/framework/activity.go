package framework

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

const (
	// activityWindow is how long a deployment counts as active after its last progress.
	activityWindow = 10 * time.Second
	// maxStretchedBatch limits how far Stretch extends a batch.
	maxStretchedBatch = time.Minute
)

// Activity tracks the deployments whose contracts are making progress. They share the controllers, so each one
// takes longer if there are many. With batches of a fixed length, each would then need more batches, and the total
// work would grow with the square of their number.
type Activity struct {
	// Clock is required.
	Clock clock.PassiveClock

	mu     sync.Mutex // guards active
	active map[activityKey]progress
}

type activityKey struct{ workspace, deployment string }

// progress records the latest progress of a deployment. size is the deployment's number of
// contracts.
type progress struct {
	size int
	at   time.Time
}

// Stretch records that a deployment has made progress. size is the deployment's number of
// contracts. It returns batch divided by the deployment's share of the workspace's active
// contracts. Deployments that only wait do not count.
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
