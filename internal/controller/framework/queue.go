package framework

import (
	"context"
	"errors"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/internal/util/fairqueue"
)

const (
	// minRetryDelay and maxRetryDelay limit the backoff after a failure. The maximum keeps retries cheap
	// during an outage, and still detects the recovery quickly.
	minRetryDelay = 10 * time.Millisecond
	maxRetryDelay = 30 * time.Second
	// shutdownGrace is how long running reconciles may continue after shutdown begins.
	shutdownGrace = time.Second
)

// Key identifies an object to reconcile. GetNamespace returns its workspace.
type Key interface {
	comparable
	klog.KMetadata
	// GetKind returns the kind of the object, for logging.
	GetKind() string
}

// Queue holds the keys that are waiting to be reconciled. Time in which the machine sleeps counts
// toward a key's delay.
type Queue[K Key] struct {
	workqueue.TypedRateLimitingInterface[K]
	// The field named "source" is the clock that the reconcilers use. The field named "clock"
	// measures the delays.
	source, clock clock.WithTicker
	schedule      schedule[K]
	backoff       workqueue.TypedRateLimiter[K]
}

// NewQueue returns a queue whose metrics have the given name.
func NewQueue[K Key](name string, source clock.WithTicker) *Queue[K] {
	c := awake.QueueClock(source)
	limiter := workqueue.NewTypedItemExponentialFailureRateLimiter[K](minRetryDelay, maxRetryDelay)
	return &Queue[K]{source: source, clock: c, backoff: limiter, TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueueWithConfig(limiter,
		workqueue.TypedRateLimitingQueueConfig[K]{Name: name, Clock: c})}
}

// Add enqueues a key for an immediate reconcile.
func (q *Queue[K]) Add(k K) {
	q.schedule.markDue(k)
	q.TypedRateLimitingInterface.Add(k)
}

// AddWithin enqueues a key with a delay of at most d, so that one reconcile handles a burst of events.
func (q *Queue[K]) AddWithin(k K, d time.Duration) {
	q.schedule.markDueBy(k, q.clock.Now().Add(d))
	q.AddAfter(k, d)
}

// Run reconciles keys with n workers, which the workspaces share fairly. After ctx is canceled, it
// gives running reconciles a short grace period and waits for them to return.
func (q *Queue[K]) Run(ctx context.Context, n int, reconcile func(context.Context, K) (time.Time, error)) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	pool := &fairqueue.WorkerPool[K]{Queue: q, Workspace: func(k K) string { return k.GetNamespace() }, Workers: n, Clock: q.clock}
	pool.Do = func(calls context.Context, k K) {
		if ctx.Err() == nil {
			q.work(calls, k, reconcile)
		}
	}
	var working sync.WaitGroup
	working.Go(func() { pool.Run(calls) })
	<-ctx.Done()
	q.ShutDown()
	if errors.Is(context.Cause(ctx), ErrLeaseLost) {
		cancel()
	}
	late := time.AfterFunc(shutdownGrace, cancel)
	defer late.Stop()
	working.Wait()
}

// work reconciles one object.
func (q *Queue[K]) work(ctx context.Context, k K, reconcile func(context.Context, K) (time.Time, error)) {
	defer utilruntime.HandleCrashWithContext(ctx)
	if due := q.schedule.begin(k, q.clock.Now()); !due.IsZero() {
		q.AddAfter(k, due.Sub(q.clock.Now()))
		return
	}
	var next time.Time
	defer func() { q.schedule.end(k, next) }()
	log := klog.FromContext(ctx).WithValues("kind", k.GetKind(), "object", klog.KObj(k))
	at, err := reconcile(klog.NewContext(ctx, log), k)
	switch {
	case ctx.Err() != nil:
		return
	case apierrors.IsConflict(err):
		// A concurrent write or a stale cache is expected, and is not logged as a failure.
		log.V(4).Info("Conflict, requeuing", "err", err)
		q.AddRateLimited(k)
		return
	case err != nil:
		log.Info("Reconcile failed, retrying", "err", err, "failures", q.NumRequeues(k)+1)
		q.AddAfter(k, q.retryDelay(k, err))
		return
	}
	q.Forget(k)
	if !at.IsZero() {
		delay := max(at.Sub(q.source.Now()), 0)
		next = q.clock.Now().Add(delay)
		q.AddAfter(k, delay)
	}
}

// retryDelay counts a failure and returns the backoff. If the server's Retry-After delay is longer,
// it returns that delay instead. The key is not blocked during the delay. An earlier timer or an
// event, such as a release, still triggers a reconcile.
func (q *Queue[K]) retryDelay(k K, err error) time.Duration {
	seconds, _ := apierrors.SuggestsClientDelay(err)
	return max(q.backoff.When(k), time.Duration(seconds)*time.Second)
}
