//go:build e2e

package lifecycle

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// quietKind is a resource whose objects never change during the test.
const quietKind = "ephemeralinfras"

// watched returns the resource that the i-th watch observes. Watches with an odd index observe
// quietKind.
func watched(i int) string { return []string{"infras", quietKind}[i%2] }

// watch keeps the i-th watch open until ctx is canceled, as an informer does.
func (l *load) watch(ctx context.Context, i int) {
	objects := plane.Admin().Dynamic.Resource(v1alpha1.SchemeGroupVersion.WithResource(watched(i)))
	rv := ""
	for ctx.Err() == nil {
		if rv == "" {
			list, err := objects.List(ctx, metav1.ListOptions{ResourceVersion: "0"})
			if err != nil {
				l.fail(ctx, "list: "+err.Error())
				return
			}
			rv = list.GetResourceVersion()
			for _, o := range list.Items {
				l.saw(i, o.GetName())
			}
		}
		w, begin, end, err := reopen(ctx, objects, rv)
		if err != nil {
			l.fail(ctx, fmt.Sprintf("watch %d, of %s, could not resume: %s", i, watched(i), err))
			return
		}
		rv = l.follow(w, i, rv, begin)
		end()
	}
}

// reopen resumes a watch at rv, and retries after errors until the harness's timeout. It returns
// the watch, the time of the last attempt, and a function that cancels the watch.
func reopen(ctx context.Context, objects dynamic.ResourceInterface, rv string) (w watch.Interface, begin time.Time, end func(), err error) {
	ctx, end = context.WithCancel(ctx)
	err = harness.Poll(ctx, func(deadline context.Context) error {
		defer context.AfterFunc(deadline, end)()
		begin = time.Now()
		w, err = objects.Watch(ctx, metav1.ListOptions{ResourceVersion: rv, AllowWatchBookmarks: true})
		return err
	})
	if err != nil {
		end()
	}
	return w, begin, end, err
}

// historyTimeout is how long the server waits to read past events from etcd for a watch. After that
// time, the server returns 410. See historyBounds in repostore.
const historyTimeout = time.Second

// follow reads the i-th watch until it ends. It returns the resourceVersion to resume from, or ""
// if a new list is required.
func (l *load) follow(w watch.Interface, i int, rv string, begin time.Time) string {
	defer w.Stop()
	for e := range w.ResultChan() {
		if e.Type == watch.Error {
			if err := apierrors.FromObject(e.Object); apierrors.IsResourceExpired(err) || apierrors.IsGone(err) {
				late := time.Since(begin) >= historyTimeout
				l.count(func() {
					l.expired[watched(i)]++
					l.late = l.late || late
				})
				return ""
			}
			continue
		}
		if o, ok := e.Object.(*unstructured.Unstructured); ok {
			rv = o.GetResourceVersion()
			l.saw(i, o.GetName())
		}
	}
	l.count(func() { l.ended++ })
	return rv
}

// count calls the given function while holding the lock.
func (l *load) count(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// saw records that the i-th watch has delivered the named object.
func (l *load) saw(i int, name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen[i] == nil {
		l.seen[i] = map[string]bool{}
	}
	l.seen[i][name] = true
}

// allSaw returns nil if every watch on Infras has seen the named object.
func (l *load) allSaw(watches int, name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var not []int
	for i := range watches {
		if watched(i) != quietKind && !l.seen[i][name] {
			not = append(not, i)
		}
	}
	if len(not) > 0 {
		return fmt.Errorf("%s was not seen by the watches %v", name, not)
	}
	return nil
}
