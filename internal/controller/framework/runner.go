package framework

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// DefaultWorkers is the default number of workers of a controller.
const DefaultWorkers = 8

// InformerFactory is the part of a generated informer factory that a Runner uses.
type InformerFactory interface {
	StartWithContext(ctx context.Context)
	Shutdown()
}

// Watch connects an informer to an event handler.
type Watch struct {
	Informer cache.SharedIndexInformer
	Handler  cache.ResourceEventHandler
}

// Loop describes the control loop of a controller.
type Loop[K Key] struct {
	// Factories lists the factories that own the informers in the Watches field.
	Factories []InformerFactory
	// Watches must all have synced before the first reconcile.
	Watches []Watch
	// Setup is optional. It runs after the caches have synced and before the first reconcile. It
	// returns a cleanup function, which runs after the last reconcile.
	Setup func() (cleanup func())
	// Tasks run alongside the workers. They must return when their context is canceled.
	Tasks []func(context.Context)
	// Reconcile returns the time of the key's next reconcile. Zero means no requeue.
	Reconcile func(context.Context, K) (requeueAt time.Time, err error)
}

// Runner starts and stops the informers, workers and background tasks of a controller.
type Runner[K Key] struct {
	// Queue holds the keys that are waiting to be reconciled.
	Queue *Queue[K]
	// Awake reports when the controller started or its machine last woke up.
	Awake *awake.Tracker

	workers int
	ready   chan struct{}
}

// NewRunner returns a Runner whose queue metrics have the given name. If the number of workers is
// zero, DefaultWorkers is used.
func NewRunner[K Key](name string, workers int, c clock.WithTicker) *Runner[K] {
	return &Runner[K]{Queue: NewQueue[K](name, c), Awake: awake.NewTracker(c), workers: cmp.Or(workers, DefaultWorkers), ready: make(chan struct{})}
}

// Ready returns a channel that is closed when the caches have synced.
func (r *Runner[K]) Ready() <-chan struct{} { return r.ready }

// Run runs the loop until ctx is canceled, and waits for everything that it started. Call it only once.
func (r *Runner[K]) Run(ctx context.Context, loop *Loop[K]) error {
	defer r.Queue.ShutDown()
	synced := make([]cache.DoneChecker, 0, len(loop.Watches))
	for _, w := range loop.Watches {
		_ = w.Informer.SetWatchErrorHandlerWithContext(logWatchError) // A shared informer that already runs has that handler.
		if _, err := w.Informer.AddEventHandler(w.Handler); err != nil {
			return fmt.Errorf("add event handler: %w", err)
		}
		synced = append(synced, w.Informer.HasSyncedChecker())
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, factory := range loop.Factories {
		factory.StartWithContext(ctx)
		running.Go(func() {
			<-ctx.Done()
			shutDown(ctx, factory)
		})
	}
	if !cache.WaitFor(ctx, "", synced...) {
		return nil // ctx was canceled
	}
	if loop.Setup != nil {
		cleanup := loop.Setup()
		defer cleanup()
	}
	close(r.ready)
	running.Go(func() { r.Awake.Run(ctx) })
	for _, task := range loop.Tasks {
		running.Go(func() { task(ctx) })
	}
	klog.FromContext(ctx).V(1).Info("Starting workers", "workers", r.workers)
	r.Queue.Run(ctx, r.workers, loop.Reconcile)
	return nil
}

// shutDown waits for the informers of a factory whose context has been canceled. An informer that
// cannot connect ignores its context for up to a minute. It only reads, so that delay must not count
// against a leader that has lost its lease.
func shutDown(ctx context.Context, factory InformerFactory) {
	var late <-chan time.Time
	if errors.Is(context.Cause(ctx), ErrLeaseLost) {
		late = time.After(shutdownGrace)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		factory.Shutdown()
	}()
	select {
	case <-done:
	case <-late:
	}
}

// OnChange returns a Watch that calls the given function for every event. The function's first
// argument is nil for an addition, and its second argument is nil for a deletion.
func OnChange(informer cache.SharedIndexInformer, changed func(old, current any)) Watch {
	return Watch{Informer: informer, Handler: cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { changed(nil, o) },
		UpdateFunc: changed,
		DeleteFunc: func(o any) { changed(LastKnown(o), nil) },
	}}
}

// LastKnown returns the object of an informer's event. If the informer has missed a deletion, it is the last cached state.
func LastKnown(o any) any {
	if tombstone, ok := o.(cache.DeletedFinalStateUnknown); ok {
		return tombstone.Obj
	}
	return o
}
