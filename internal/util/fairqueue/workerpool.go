// Package fairqueue provides a worker pool that workspaces share fairly. A workspace with slow items, for
// example because its PDS hangs, does not block the other workspaces.
package fairqueue

import (
	"context"
	"sync"
	"time"

	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
)

// defaultDetachAfter is the default for DetachAfter. It is much longer than the time to process an
// item when all servers are healthy.
const defaultDetachAfter = 500 * time.Millisecond

// WorkerPool processes a queue. When an item takes longer than DetachAfter, the item continues in
// the background and its worker starts the next item. At most Workers items of one workspace run at
// a time, and the workspace's other items wait. Call Run only once, and do not change the fields
// after calling it.
type WorkerPool[K comparable] struct {
	// Queue supplies the items. Shut it down to stop Run.
	Queue workqueue.TypedInterface[K]
	// Workspace returns the workspace of an item.
	Workspace func(K) string
	// Do processes an item. It may requeue the item, but must not call Done.
	Do func(context.Context, K)
	// Workers is the number of workers. It is also the maximum number of items that one workspace
	// can have running.
	Workers int
	// Clock measures DetachAfter.
	Clock clock.WithTicker
	// DetachAfter is how long a worker waits for an item. The default is half a second.
	DetachAfter time.Duration

	inFlight sync.WaitGroup
	mu       sync.Mutex              // guards the fields below
	busy     map[string]int          // workspace → number of running items, if any
	waiting  map[string]*waitList[K] // workspace → waiting items, if any
}

// waitList is a FIFO list without duplicates.
type waitList[K comparable] struct {
	order []K
	in    map[K]bool
}

// Run processes items until the queue is shut down and all running items have finished.
func (c *WorkerPool[K]) Run(ctx context.Context) {
	if c.DetachAfter == 0 {
		c.DetachAfter = defaultDetachAfter
	}
	c.busy, c.waiting = map[string]int{}, map[string]*waitList[K]{}
	var workers sync.WaitGroup
	for range c.Workers {
		workers.Go(func() {
			for c.next(ctx) {
			}
		})
	}
	workers.Wait()
	c.inFlight.Wait()
}

// next starts one item. It returns false if the queue is shut down.
func (c *WorkerPool[K]) next(ctx context.Context) bool {
	k, ended := c.Queue.Get()
	if ended {
		return false
	}
	if !c.acquire(k) {
		c.Queue.Done(k)
		return true
	}
	done := make(chan struct{})
	c.inFlight.Go(func() {
		defer c.release(k)
		defer c.Queue.Done(k)
		defer close(done)
		c.Do(ctx, k)
	})
	timer := c.Clock.NewTimer(c.DetachAfter)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C():
	}
	return true
}

// acquire takes one of the workspace's slots. If none is free, it adds the item to the wait list and
// returns false.
func (c *WorkerPool[K]) acquire(k K) bool {
	ws := c.Workspace(k)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[ws] < c.Workers {
		c.busy[ws]++
		return true
	}
	l := c.waiting[ws]
	if l == nil {
		l = &waitList[K]{in: map[K]bool{}}
		c.waiting[ws] = l
	}
	if !l.in[k] {
		l.in[k] = true
		l.order = append(l.order, k)
	}
	return false
}

// release frees a slot and requeues the item that has waited longest.
func (c *WorkerPool[K]) release(k K) {
	ws := c.Workspace(k)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[ws]--; c.busy[ws] == 0 {
		delete(c.busy, ws)
	}
	l := c.waiting[ws]
	if l == nil {
		return
	}
	next := l.order[0]
	l.order = l.order[1:]
	if delete(l.in, next); len(l.order) == 0 {
		delete(c.waiting, ws)
	}
	c.Queue.Add(next)
}
