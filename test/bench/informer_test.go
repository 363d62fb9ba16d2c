package bench

import (
	"context"
	"iter"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"
	"k8s.io/klog/v2"
)

// listWatcher is a typed client whose lists have the type L.
type listWatcher[L runtime.Object] interface {
	List(ctx context.Context, opts metav1.ListOptions) (L, error)
	Watch(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error)
}

// watchAll watches all objects of a kind until ctx is canceled. It uses an informer, because an API
// server closes a watch that falls behind during a burst of writes.
func watchAll[L runtime.Object](ctx context.Context, client listWatcher[L], kind runtime.Object) iter.Seq[watch.Event] {
	lw := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, opts metav1.ListOptions) (runtime.Object, error) {
			return client.List(ctx, opts)
		},
		WatchFuncWithContext: client.Watch,
	}
	return func(yield func(watch.Event) bool) {
		_, _, w, _ := watchtools.NewIndexerInformerWatcherWithLogger(klog.FromContext(ctx), lw, kind)
		defer w.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case event := <-w.ResultChan():
				if !yield(event) {
					return
				}
			}
		}
	}
}
