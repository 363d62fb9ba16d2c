package repository

import (
	"cmp"
	"context"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

const (
	// memoryBudget limits the bytes that the concurrent requests of all repositories in the process hold.
	memoryBudget = 128 << 20
	// requestOverhead covers the buffers of a request's connection.
	requestOverhead = 64 << 10
)

// budget pays for each request of an operation except the first. Nothing ever waits for it, so a slow guest or bucket can
// take concurrency from other operations, but cannot stop them.
var budget = semaphore.NewWeighted(memoryBudget)

// forEach calls do concurrently, and returns the first error. The function size returns the bytes that a call holds, and
// may be nil.
func forEach[T any](ctx context.Context, items []T, size func(T) int64, do func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(storage.MaxConcurrentLoads)
	unpaid := make(chan struct{}, 1)
	for i, item := range items {
		cost := int64(requestOverhead)
		if size != nil {
			cost += min(size(item), memoryBudget)
		}
		release := func() { budget.Release(cost) }
		if !budget.TryAcquire(cost) {
			unpaid <- struct{}{}
			release = func() { <-unpaid }
		}
		group.Go(func() error {
			defer release()
			return do(ctx, i)
		})
	}
	return group.Wait()
}

// together runs independent steps concurrently. It returns the error of the first step in the list that has one.
func together(steps ...func() error) error {
	errs := make([]error, len(steps))
	var running sync.WaitGroup
	for i, step := range steps {
		running.Go(func() { errs[i] = step() })
	}
	running.Wait()
	return cmp.Or(errs...)
}
