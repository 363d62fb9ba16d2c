// Package watchresume lets a client resume a watch on a replica that started after the client's last
// resourceVersion.
package watchresume

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"
)

// Storage wraps a watch cache. The cache's history begins when the process starts, and the cache
// returns 410 for an older resourceVersion even if nothing has changed since. After a rolling
// update, all watchers of idle resources would therefore list again at once.
//
// To avoid that, Storage checks etcd's history. If nothing changed between the requested
// resourceVersion and the cache's oldest revision, Storage starts the watch at that oldest
// revision. The client receives the same events.
type Storage struct {
	storage.Interface
	history *history
}

// New wraps a watch cache. prefix is the etcd prefix of the resource's keys.
func New(cache storage.Interface, etcd clientv3.Watcher, prefix string) *Storage {
	return &Storage{cache, newHistory(etcd, prefix)}
}

// Watch implements storage.Interface.
func (r *Storage) Watch(ctx context.Context, key string, opts storage.ListOptions) (watch.Interface, error) {
	w, err := r.Interface.Watch(ctx, key, opts)
	if err != nil {
		return w, err
	}
	w, asked, begin := peek(w)
	if begin == 0 || !r.history.unchanged(ctx, asked, begin) {
		return w, nil
	}
	w.Stop()
	opts.ResourceVersion = strconv.FormatInt(begin, 10)
	return r.Interface.Watch(ctx, key, opts)
}

// peek checks whether the cache rejected the watch w because the requested resourceVersion is older
// than the cache's history. If so, peek returns the requested revision and the cache's oldest
// revision. Otherwise both revisions are zero. The caller must use the returned watch instead of w.
func peek(w watch.Interface) (out watch.Interface, asked, begin int64) {
	select {
	case e, open := <-w.ResultChan():
		if !open {
			return w, 0, 0
		}
		asked, begin = parseTooOld(e)
		return withFirst(w, e), asked, begin
	default: // A rejection would be available immediately.
		return w, 0, 0
	}
}

// parseTooOld extracts the requested revision and the cache's oldest revision from the cache's
// error message. They are not available in any other form.
func parseTooOld(e watch.Event) (asked, begin int64) {
	if e.Type != watch.Error {
		return 0, 0
	}
	err := apierrors.FromObject(e.Object)
	_, text, ok := strings.Cut(err.Error(), "too old resource version: ")
	if !ok || !apierrors.IsResourceExpired(err) {
		return 0, 0
	}
	if n, err := fmt.Sscanf(text, "%d (%d)", &asked, &begin); err != nil || n != 2 {
		return 0, 0
	}
	return asked, begin
}

// withFirst returns a watch that delivers the given event, followed by the events of w.
func withFirst(w watch.Interface, first watch.Event) watch.Interface {
	out := &resumed{Interface: w, events: make(chan watch.Event), stopped: make(chan struct{})}
	go func() {
		defer close(out.events)
		for e, open := first, true; open; e, open = <-w.ResultChan() {
			select {
			case out.events <- e:
			case <-out.stopped:
				return
			}
		}
	}()
	return out
}

type resumed struct {
	watch.Interface
	events  chan watch.Event
	once    sync.Once
	stopped chan struct{}
}

// ResultChan implements watch.Interface.
func (r *resumed) ResultChan() <-chan watch.Event { return r.events }

// Stop implements watch.Interface.
func (r *resumed) Stop() {
	r.once.Do(func() {
		close(r.stopped)
		r.Interface.Stop()
	})
}
