package reconcile

import (
	"context"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/fairly"
)

const (
	// firstRetry and lastRetry bound the time until an object that failed is tried
	// again. An outage then costs little, and its end is noticed soon.
	firstRetry = 10 * time.Millisecond
	lastRetry  = 30 * time.Second
	// endGrace is how long calls may take after the end.
	endGrace = time.Second
)

// Key names an object to reconcile. To klog it is an object whose namespace is its
// workspace.
type Key interface {
	comparable
	klog.KMetadata
	// GetKind of the object.
	GetKind() string
}

// Queue is the objects that wait to be reconciled.
type Queue[K Key] struct {
	workqueue.TypedRateLimitingInterface[K]
	clock   clock.WithTicker
	looks   looks[K]
	backoff workqueue.TypedRateLimiter[K]
}

// NewQueue makes one, whose metrics have the name.
func NewQueue[K Key](name string, c clock.WithTicker) *Queue[K] {
	limiter := workqueue.NewTypedItemExponentialFailureRateLimiter[K](firstRetry, lastRetry)
	return &Queue[K]{clock: c, backoff: limiter, TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueueWithConfig(limiter,
		workqueue.TypedRateLimitingQueueConfig[K]{Name: name, Clock: c})}
}

// Add queues an object that something has happened to.
func (q *Queue[K]) Add(k K) {
	q.looks.wake(k)
	q.TypedRateLimitingInterface.Add(k)
}

// AddWithin queues an object that is looked at within a time, once for all that happens until then.
func (q *Queue[K]) AddWithin(k K, d time.Duration) {
	q.looks.wakeAt(k, q.clock.Now().Add(d))
	q.AddAfter(k, d)
}

// Run reconciles with n workers, fairly to all workspaces, until ctx ends and the last
// call has returned. Calls that are under way then have a short time to end by themselves.
func (q *Queue[K]) Run(ctx context.Context, n int, reconcile func(context.Context, K) (time.Time, error)) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	crew := &fairly.Crew[K]{Queue: q, Workspace: func(k K) string { return k.GetNamespace() }, Workers: n, Clock: q.clock}
	crew.Do = func(calls context.Context, k K) {
		if ctx.Err() == nil {
			q.work(calls, k, reconcile)
		}
	}
	var working sync.WaitGroup
	working.Go(func() { crew.Run(calls) })
	<-ctx.Done()
	q.ShutDown()
	late := time.AfterFunc(endGrace, cancel)
	defer late.Stop()
	working.Wait()
}

// work reconciles one object.
func (q *Queue[K]) work(ctx context.Context, k K, reconcile func(context.Context, K) (time.Time, error)) {
	defer utilruntime.HandleCrashWithContext(ctx)
	if due := q.looks.begin(k, q.clock.Now()); !due.IsZero() {
		q.AddAfter(k, due.Sub(q.clock.Now()))
		return
	}
	var next time.Time
	defer func() { q.looks.end(k, next) }()
	log := klog.FromContext(ctx).WithValues("kind", k.GetKind(), "object", klog.KObj(k))
	at, err := reconcile(klog.NewContext(ctx, log), k)
	switch {
	case ctx.Err() != nil:
		return
	case apierrors.IsConflict(err):
		// Somebody wrote meanwhile, or the cache is behind: no fault.
		log.V(4).Info("Will look again", "err", err)
		q.AddRateLimited(k)
		return
	case err != nil:
		log.Info("Not reconciled, will try again", "err", err, "failures", q.NumRequeues(k)+1)
		q.AddAfter(k, q.retryDelay(k, err))
		return
	}
	q.Forget(k)
	if !at.IsZero() {
		next = at
		q.AddAfter(k, max(at.Sub(q.clock.Now()), 0))
	}
}

// retryDelay counts a failure and returns the backoff, or the server's Retry-After if that is
// longer. It only sets a timer: an event such as a release, or an earlier timer, still
// reconciles the object on time.
func (q *Queue[K]) retryDelay(k K, err error) time.Duration {
	seconds, _ := apierrors.SuggestsClientDelay(err)
	return max(q.backoff.When(k), time.Duration(seconds)*time.Second)
}
