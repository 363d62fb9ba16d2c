package watchresume

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
)

// countingWatcher counts the scans of etcd's history. If silent is set, it never responds.
type countingWatcher struct {
	clientv3.Watcher
	scans   atomic.Int64
	silent  atomic.Bool
	scanned chan struct{} // receives a value for each scan, if not nil

	mu      sync.Mutex
	streams []string // the stream key of each scan
	shared  []string // streams other than the current scan's on which progress was requested
}

func (c *countingWatcher) Watch(ctx context.Context, key string, opts ...clientv3.OpOption) clientv3.WatchChan {
	c.scans.Add(1)
	c.mu.Lock()
	c.streams = append(c.streams, stream(ctx))
	c.mu.Unlock()
	if c.scanned != nil {
		c.scanned <- struct{}{}
	}
	if c.silent.Load() {
		return nil
	}
	return c.Watcher.Watch(ctx, key, opts...)
}

// stream returns the key that the etcd client uses to select the gRPC stream for ctx.
func stream(ctx context.Context) string {
	md, _ := metadata.FromOutgoingContext(ctx)
	return fmt.Sprint(map[string][]string(md))
}

func (c *countingWatcher) RequestProgress(ctx context.Context) error {
	c.mu.Lock()
	if s := stream(ctx); c.streams[len(c.streams)-1] != s {
		c.shared = append(c.shared, s)
	}
	c.mu.Unlock()
	if c.silent.Load() {
		return nil
	}
	return c.Watcher.RequestProgress(ctx)
}

// past is a test history of 20 revisions, some of which change the resource.
type past struct {
	etcd    *countingWatcher
	history *history
	revs    []int64
}

// slowHistory returns a history with timeouts that are long enough for a slow machine.
func slowHistory(etcd clientv3.Watcher, prefix string) *history {
	h := newHistory(etcd, prefix)
	h.bounds = historyLimits{scan: testTimeout, wait: testTimeout, pause: testTimeout}
	return h
}

func newPast(t *testing.T, changes ...int) *past {
	t.Helper()
	etcd, root := testetcd.Client(t), newRoot()
	prefix := root + "/resource/"
	p := &past{etcd: &countingWatcher{Watcher: etcd.Watcher}}
	p.history = slowHistory(p.etcd, prefix)
	for i := range 20 {
		key := root + "/elsewhere"
		for _, n := range changes {
			if n == i {
				key = prefix + "one/a"
			}
		}
		p.revs = append(p.revs, touch(t, etcd, key))
	}
	return p
}

// TestResumingConcurrently checks that many concurrent watches with different revisions share one
// scan, regardless of the scan's result.
func TestResumingConcurrently(t *testing.T) {
	const callers = 1000
	for name, c := range map[string]struct {
		changes   []int // indexes of the revisions that change the resource
		from      []int // indexes of the revisions from which clients resume
		compact   bool
		silent    bool
		unchanged bool
	}{
		"nothing happened":                           {from: []int{3}, unchanged: true},
		"something happened":                         {changes: []int{9}, from: []int{3}},
		"something happened, after various versions": {changes: []int{9}, from: []int{0, 1, 2, 3, 4, 5, 6, 7, 8}},
		"much happened, between various versions":    {changes: []int{2, 5, 9, 12}, from: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}},
		"a change at the last revision":              {changes: []int{15}, from: []int{3}},
		"a change after the cache's start":           {changes: []int{3, 16}, from: []int{3}, unchanged: true},
		"history is gone":                            {from: []int{1, 2, 3}, compact: true},
		"etcd doesn't answer":                        {from: []int{1, 2, 3}, silent: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPast(t, c.changes...)
			to := p.revs[15]
			if c.compact {
				if _, err := testetcd.Client(t).Compact(t.Context(), p.revs[10]); err != nil {
					t.Fatal(err)
				}
			}
			if c.silent {
				p.etcd.silent.Store(true)
				p.history.bounds.scan = time.Millisecond
			}
			var wg sync.WaitGroup
			var unchanged atomic.Int64
			for i := range callers {
				wg.Go(func() {
					if p.history.unchanged(t.Context(), p.revs[c.from[i%len(c.from)]], to) {
						unchanged.Add(1)
					}
				})
			}
			wg.Wait()
			want := int64(0)
			if c.unchanged {
				want = callers
			}
			if unchanged.Load() != want {
				t.Errorf("%d of %d watches resumed, want %d", unchanged.Load(), callers, want)
			}
			if n := p.etcd.scans.Load(); n != 1 {
				t.Errorf("got %d scans, want 1", n)
			}
		})
	}
}

// TestResumingRemembers checks that a cached result is reused only for the ranges that it covers.
func TestResumingRemembers(t *testing.T) {
	p := newPast(t, 2, 9, 17)
	for _, step := range []struct {
		name      string
		from, to  int
		unchanged bool
		scans     int64 // total number of scans
	}{
		{"over two changes", 1, 15, false, 1},
		{"over the second", 5, 15, false, 1},
		{"from the second on", 9, 15, true, 1}, // The first scan covered this range too.
		{"later", 10, 15, true, 1},
		{"up to an older begin", 10, 14, true, 1},
		{"between the two", 3, 8, true, 2},
		{"over the second again", 3, 9, false, 2},
		{"up to a newer begin", 10, 16, true, 3},
		{"over the third", 10, 19, false, 4},
		{"after it", 17, 19, true, 5},
	} {
		if got := p.history.unchanged(t.Context(), p.revs[step.from], p.revs[step.to]); got != step.unchanged {
			t.Errorf("%s: unchanged = %t, want %t", step.name, got, step.unchanged)
		}
		if n := p.etcd.scans.Load(); n != step.scans {
			t.Errorf("%s: got %d scans, want %d", step.name, n, step.scans)
		}
	}
}

// TestResumingUsesSeparateStreams checks that each scan has its own gRPC stream. On a shared
// stream, one scan's progress notifications could overtake another scan's events.
func TestResumingUsesSeparateStreams(t *testing.T) {
	p := newPast(t, 2)
	another := slowHistory(p.etcd, p.history.prefix+"another/")
	for _, h := range []*history{p.history, another, p.history, another} {
		n := len(p.etcd.streams)
		if !h.unchanged(t.Context(), p.revs[15-n], p.revs[19-n]) {
			t.Errorf("scan %d: unchanged = false, want true", n)
		}
	}
	slices.Sort(p.etcd.streams)
	if distinct := slices.Compact(slices.Clone(p.etcd.streams)); len(distinct) != 4 || len(p.etcd.shared) > 0 {
		t.Errorf("streams = %q, shared = %q; want 4 distinct streams and none shared", p.etcd.streams, p.etcd.shared)
	}
}

// TestResumingWaitIsBounded makes a request wait for another request's scan. The wait must end when
// the request is canceled or the timeout passes.
func TestResumingWaitIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		wait time.Duration
		left bool // the client has disconnected
	}{
		"the client left": {wait: time.Hour, left: true},
		"too long":        {wait: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPast(t)
			p.history.bounds.wait = c.wait
			p.history.scan <- struct{}{} // Simulate a running scan.
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.left {
				cancel()
			}
			if p.history.unchanged(ctx, p.revs[3], p.revs[15]) || p.etcd.scans.Load() != 0 {
				t.Errorf("got %d scans or a resumed watch, want neither", p.etcd.scans.Load())
			}
			<-p.history.scan
			p.history.bounds.wait = testTimeout // The short timeout could expire on a slow machine.
			if !p.history.unchanged(t.Context(), p.revs[3], p.revs[15]) {
				t.Error("the next watch was not resumed")
			}
		})
	}
}

// TestResumingClientLeaves lets a client start a scan and disconnect before the scan ends. It
// checks that other watches are not rejected as a result.
func TestResumingClientLeaves(t *testing.T) {
	p := newPast(t)
	p.etcd.silent.Store(true)
	p.etcd.scanned = make(chan struct{}, 2)
	ctx, cancel := context.WithCancel(t.Context())
	first := make(chan bool)
	go func() { first <- p.history.unchanged(ctx, p.revs[3], p.revs[15]) }()
	<-p.etcd.scanned
	cancel()
	if <-first {
		t.Error("the watch was resumed without a response from etcd")
	}
	p.etcd.silent.Store(false)
	if !p.history.unchanged(t.Context(), p.revs[3], p.revs[15]) {
		t.Error("the next watch was not resumed")
	}
}
