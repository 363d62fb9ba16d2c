package tenantquota

import (
	"context"
	"fmt"
	"path"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
)

const (
	// firstRetry and lastRetry bound the time until a quota that couldn't be counted is
	// counted again.
	firstRetry = 10 * time.Millisecond
	lastRetry  = 30 * time.Second
	// watchAgain is how long after the end of a watch the next begins.
	watchAgain = time.Second
)

// Run keeps status.used of every quota until ctx ends. It begins with all that is there, so
// that nothing which happened without it stays uncounted. Every replica does it: who comes
// second finds nothing to write. What is admitted doesn't depend on it.
func (b *Bounded) Run(ctx context.Context) {
	queue := workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[string](firstRetry, lastRetry))
	var working sync.WaitGroup
	defer working.Wait()
	defer queue.ShutDown()
	for root, s := range map[string]storage.Interface{"/manageddeployments": b.Interface, "/tenantquotas": b.quotas} {
		working.Go(func() {
			wait.UntilWithContext(ctx, func(ctx context.Context) { each(ctx, s, root, queue.Add) }, watchAgain)
		})
	}
	working.Go(func() {
		for key, end := queue.Get(); !end; key, end = queue.Get() {
			if err := b.recount(ctx, key); err == nil {
				queue.Forget(key)
			} else if ctx.Err() == nil {
				klog.FromContext(ctx).Info("Failed to calculate tenant quota usage, will retry", "quota", key, "err", err)
				queue.AddRateLimited(key)
			}
			queue.Done(key)
		}
	})
	<-ctx.Done()
}

// each calls add with the quota's key for all objects of a storage, and for each that changes,
// until the watch ends.
func each(ctx context.Context, s storage.Interface, root string, add func(key string)) {
	w, err := s.Watch(ctx, root, storage.ListOptions{ResourceVersion: "0", Recursive: true, Predicate: storage.Everything})
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Failed to watch tenant quotas, will retry", "err", err)
		return
	}
	defer w.Stop()
	for event := range w.ResultChan() {
		if event.Type == watch.Added || event.Type == watch.Modified || event.Type == watch.Deleted {
			add(keyFor(event.Object))
		}
	}
}

// keyFor is the key of the quota that an object has to do with.
func keyFor(o runtime.Object) string {
	if shared, ok := o.(runtime.CacheableObject); ok { // with other watches
		o = shared.GetObject()
	}
	if d, ok := o.(*hosting.ManagedDeployment); ok {
		return "/tenantquotas/" + d.Annotations[workspaces.Annotation] + "/" + d.Spec.Tenant
	}
	q := quota(o)
	return "/tenantquotas/" + q.Annotations[workspaces.Annotation] + "/" + q.Name
}

// recount writes what is used to the quota with the key, if there is one and that has changed.
func (b *Bounded) recount(ctx context.Context, key string) error {
	var seen hosting.TenantQuota
	if err := b.quotas.Get(ctx, key, storage.GetOptions{IgnoreNotFound: true, ResourceVersion: "0"}, &seen); err != nil || seen.UID == "" {
		return err
	}
	root := "/manageddeployments/" + path.Base(path.Dir(key))
	err := b.quotas.GuaranteedUpdate(ctx, key, &hosting.TenantQuota{}, false, nil, storage.SimpleUpdate(func(o runtime.Object) (runtime.Object, error) {
		q := quota(o)
		sum, err := b.count(ctx, root, q.Name, "", "0") // what it lacks comes as an event
		if err != nil {
			return nil, err
		}
		if used := sum.used(); !equality.Semantic.DeepEqual(used, q.Status.Used) {
			q.Status.Used = used
		}
		return q, nil
	}), nil)
	if storage.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("status: %w", err)
	}
	return nil
}
