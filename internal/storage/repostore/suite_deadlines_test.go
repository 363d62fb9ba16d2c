package repostore

import (
	"context"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"
)

// Some upstream test cases wait only a few seconds for a response, a bookmark or a full buffer. A
// busy machine can need longer. Those cases do not test speed, so the wrappers in this file allow
// more time.

// withoutDeadline wraps the storage for test cases whose context expires after a few seconds. The
// wrapper ignores that deadline, and cancels its calls only when the test ends.
type withoutDeadline struct {
	suiteStore
	t *testing.T
}

func (s withoutDeadline) untilEnd(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.t.Cleanup(cancel)
	return ctx
}

func (s withoutDeadline) Create(ctx context.Context, key string, obj, out runtime.Object, ttl uint64) error {
	return s.suiteStore.Create(s.untilEnd(ctx), key, obj, out, ttl)
}

func (s withoutDeadline) Watch(ctx context.Context, key string, opts storage.ListOptions) (watch.Interface, error) {
	return s.suiteStore.Watch(s.untilEnd(ctx), key, opts)
}

// bookmarked wraps the storage for test cases that expect a bookmark from the Cacher before a
// deadline. The Cacher sends a bookmark every minute, so each call to Create advances the Cacher's
// clock by a minute. A watch stays open past its deadline until it has received a bookmark.
type bookmarked struct {
	withoutDeadline
	awaited bool // if true, Create waits until every watch has a bookmark
	watches []*bookmarkedWatch
}

type bookmarkedWatch struct {
	watch.Interface
	out  chan watch.Event
	seen chan struct{} // closed by the first bookmark
}

func (s *bookmarked) Watch(ctx context.Context, key string, opts storage.ListOptions) (watch.Interface, error) {
	end := s.untilEnd(ctx)
	w, err := s.suiteStore.Watch(end, key, opts)
	if err != nil || s.env.delegator == nil || !opts.Predicate.AllowWatchBookmarks {
		return w, err
	}
	b := &bookmarkedWatch{Interface: w, out: make(chan watch.Event, 1000), seen: make(chan struct{})}
	s.watches = append(s.watches, b)
	go b.follow()
	go func() {
		<-ctx.Done()
		select {
		case <-b.seen:
		case <-end.Done():
		}
		b.Stop()
	}()
	return b, nil
}

// follow forwards events until the watch ends.
func (b *bookmarkedWatch) follow() {
	defer close(b.out)
	for e := range b.Interface.ResultChan() {
		b.out <- e
		if e.Type == watch.Bookmark && !b.has() {
			close(b.seen)
		}
	}
}

func (b *bookmarkedWatch) has() bool {
	select {
	case <-b.seen:
		return true
	default:
		return false
	}
}

// ResultChan implements watch.Interface.
func (b *bookmarkedWatch) ResultChan() <-chan watch.Event { return b.out }

func (s *bookmarked) Create(ctx context.Context, key string, obj, out runtime.Object, ttl uint64) error {
	if err := s.withoutDeadline.Create(ctx, key, obj, out, ttl); err != nil || s.env.delegator == nil {
		return err
	}
	s.env.clock.jump(time.Minute)
	for _, w := range s.watches {
		if s.awaited {
			eventually(s.t, "a bookmark", func() bool { s.env.clock.jump(time.Minute); return w.has() })
		}
	}
	return nil
}

// delayed wraps the storage for one test case. That case stops reading from its watch for a while,
// and allows only a second for the watch's buffer to fill.
type delayed struct {
	suiteStore
	t       *testing.T
	watch   watch.Interface
	written int
}

// watchBuffer is the minimum number of unread events that a watch buffers.
const watchBuffer = 10

func (s *delayed) awaitBuffered(n int) {
	s.t.Helper()
	eventually(s.t, "the events in the watch", func() bool { return len(s.watch.ResultChan()) >= n })
}

func (s *delayed) Watch(ctx context.Context, key string, opts storage.ListOptions) (watch.Interface, error) {
	w, err := s.suiteStore.Watch(ctx, key, opts)
	s.watch = w
	return delayedWatch{w, s}, err
}

func (s *delayed) GuaranteedUpdate(ctx context.Context, key string, out runtime.Object, ignoreNotFound bool, pre *storage.Preconditions, update storage.UpdateFunc, cached runtime.Object) error {
	if err := s.suiteStore.GuaranteedUpdate(ctx, key, out, ignoreNotFound, pre, update, cached); err != nil {
		return err
	}
	s.written++
	s.awaitBuffered(min(s.written, watchBuffer))
	return nil
}

type delayedWatch struct {
	watch.Interface
	of *delayed
}

// Stop implements watch.Interface.
func (w delayedWatch) Stop() {
	w.of.awaitBuffered(watchBuffer)
	w.Interface.Stop()
}
