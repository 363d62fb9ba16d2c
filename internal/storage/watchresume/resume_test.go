package watchresume

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
)

// fakeCache is a fake watch cache. Its begin field is the revision at which its history starts.
type fakeCache struct {
	storage.Interface
	begin int64
	asked []string
	fill  int // number of events that each watch delivers immediately
}

func (y *fakeCache) Watch(_ context.Context, _ string, opts storage.ListOptions) (watch.Interface, error) {
	y.asked = append(y.asked, opts.ResourceVersion)
	w := watch.NewFakeWithChanSize(10, false)
	if rv, _ := strconv.ParseInt(opts.ResourceVersion, 10, 64); rv < y.begin {
		err := apierrors.NewResourceExpired(fmt.Sprintf("too old resource version: %d (%d)", rv, y.begin))
		w.Error(&err.ErrStatus)
		w.Stop()
		return w, nil
	}
	for i := range y.fill {
		w.Add(&example.Pod{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("o", i)}})
	}
	return w, nil
}

// touch writes a key and returns the revision.
func touch(t *testing.T, etcd *clientv3.Client, key string) int64 {
	t.Helper()
	r, err := etcd.Put(t.Context(), key, "x")
	if err != nil {
		t.Fatal(err)
	}
	return r.Header.Revision
}

// In this test, a watch requests a revision that is older than the cache. If the resource has not
// changed since that revision, the watch must resume. Otherwise, it must fail as expired.
func TestResumingWatches(t *testing.T) {
	etcd, root := testetcd.Client(t), newRoot()
	prefix := root + "/resource/"
	first := touch(t, etcd, prefix+"one/a")
	old := touch(t, etcd, root+"/elsewhere")
	begin := touch(t, etcd, root+"/elsewhere")
	touch(t, etcd, prefix+"one/a") // This change is within the cache's history.
	cache := &fakeCache{begin: begin}
	r := &Storage{cache, slowHistory(etcd, prefix)}
	open := func(rv int64) (refused bool) {
		t.Helper()
		cache.asked = nil
		got, err := r.Watch(t.Context(), "/resource", storage.ListOptions{ResourceVersion: strconv.FormatInt(rv, 10)})
		if err != nil {
			t.Fatal(err)
		}
		defer got.Stop()
		if rv >= cache.begin || len(cache.asked) == 2 {
			return false // The watch was accepted, or was restarted at the cache's start.
		}
		select { // A goroutine delivers the event.
		case e := <-got.ResultChan():
			err := apierrors.FromObject(e.Object)
			if e.Type != watch.Error || !apierrors.IsResourceExpired(err) {
				t.Errorf("watch from %d: got %s %v, want an Expired error", rv, e.Type, err)
			}
		case <-time.After(testTimeout):
			t.Fatalf("watch from %d: no event arrived", rv)
		}
		return true
	}
	if open(begin) || len(cache.asked) != 1 {
		t.Errorf("watch from the cache's start requested revisions %v, want one request", cache.asked)
	}
	for _, rv := range []int64{first, old} {
		if open(rv) || len(cache.asked) != 2 || cache.asked[1] != strconv.FormatInt(begin, 10) {
			t.Errorf("watch from %d requested revisions %v, want a retry at the cache's start", rv, cache.asked)
		}
	}
	if from := r.history.from; from != first {
		t.Errorf("cached range starts at %d, want %d", from, first)
	}
	deleted, err := etcd.Delete(t.Context(), prefix+"one/a")
	if err != nil {
		t.Fatal(err)
	}
	cache.begin = deleted.Header.Revision
	if !open(begin) {
		t.Error("a watch from before the deletion was resumed, want it rejected")
	}
	if open(deleted.Header.Revision) {
		t.Error("a watch from the deletion's revision was rejected")
	}
	if _, err := etcd.Compact(t.Context(), deleted.Header.Revision); err != nil {
		t.Fatal(err)
	}
	cache.begin = touch(t, etcd, root+"/elsewhere")
	if !open(deleted.Header.Revision - 1) {
		t.Error("a watch from a compacted revision was resumed, want it rejected")
	}
}

// The peek function reads a watch's first event. The client must still receive that event.
func TestResumingKeepsEvents(t *testing.T) {
	cache := &fakeCache{fill: 3}
	r := &Storage{Interface: cache}
	w, err := r.Watch(t.Context(), "/resource", storage.ListOptions{ResourceVersion: "7"})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		if e := <-w.ResultChan(); e.Type != watch.Added || e.Object.(*example.Pod).Name != fmt.Sprint("o", i) {
			t.Errorf("event %d = %v, want the next added object", i, e)
		}
	}
	w.Stop()
	w.Stop()
	if e, open := <-w.ResultChan(); open {
		t.Errorf("got %v after Stop, want a closed channel", e)
	}
}
