package quota

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

func TestMain(m *testing.M) {
	code := m.Run()
	testetcd.Stop()
	if code == 0 {
		if err := testleak.Find(goleak.IgnoreAnyFunction("k8s.io/klog/v2.(*flushDaemon).run.func1")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// world is a test fixture that contains a tracker. Each world has its own key prefix in etcd.
type world struct {
	testing.TB
	*Tracker
	prefix string
}

var worlds atomic.Int64

// longTimerClock is a real clock, except that every timer lasts for testTimeout. This prevents
// writes from timing out on a busy machine.
type longTimerClock struct{ clock.RealClock }

// NewTimer implements clock.Clock.
func (c longTimerClock) NewTimer(time.Duration) clock.Timer { return c.RealClock.NewTimer(testTimeout) }

// newWorld creates a tracker for the resources "infras" and "atprotorepos", but does not start it.
// Only infras are stored under the prefix for views. If c is nil, the tracker uses a
// longTimerClock.
func newWorld(t testing.TB, l Limits, c clock.WithTicker) *world {
	t.Helper()
	w := &world{TB: t, prefix: fmt.Sprintf("/test-%d", worlds.Add(1))}
	w.resetTracker(l, c)
	return w
}

// resetTracker replaces the tracker with a new one for the same prefix.
func (w *world) resetTracker(l Limits, c clock.WithTicker) {
	if c == nil {
		c = longTimerClock{}
	}
	w.Tracker = New(Config{Etcd: testetcd.Client(w), Prefix: w.prefix, Views: []string{"infras"}, Limits: l, Exempt: "default", Clock: c})
	w.Add("atprotorepos")
	w.Add("infras") // Adding a resource again has no effect.
}

// start starts the tracker and waits until it has counted the existing objects. The tracker runs
// until stop is called or the test ends.
func (w *world) start() (stop func()) {
	w.Helper()
	ctx, cancel := contextOf(w.TB)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := w.Run(ctx); err != nil {
			w.Error(err)
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	w.Cleanup(stop)
	w.until("the first count", w.readyLocked)
	return stop
}

// testTimeout is long enough for a heavily loaded machine.
const testTimeout = time.Minute

// until waits for the condition to become true. It evaluates the condition with the tracker's lock
// held.
func (w *world) until(what string, ok func() bool) {
	w.Helper()
	ctx, cancel := contextOf(w.TB)
	defer cancel()
	timer := time.AfterFunc(testTimeout, cancel)
	defer timer.Stop()
	if _, err := w.await(ctx, 0, ok); err != nil {
		w.Fatalf("%s: %v", what, err)
	}
}

// put writes a value with the given size in bytes.
func (w *world) put(key string, size int) (revision int64) {
	w.Helper()
	resp, err := testetcd.Client(w).Put(w.Context(), w.prefix+key, string(make([]byte, size)))
	if err != nil {
		w.Fatal(err)
	}
	return resp.Header.Revision
}

func (w *world) remove(key string) (revision int64) {
	w.Helper()
	resp, err := testetcd.Client(w).Delete(w.Context(), w.prefix+key)
	if err != nil || resp.Deleted != 1 {
		w.Fatal(resp, err)
	}
	return resp.Header.Revision
}

// has waits until the workspace has the given usage.
func (w *world) has(workspace string, objects int, bytes int64) {
	w.Helper()
	var n int
	var b int64
	w.until(fmt.Sprintf("%s with %d objects of %d bytes", workspace, objects, bytes), func() bool {
		n, b = 0, 0
		if a := w.accounts[workspace]; a != nil {
			n, b = a.used(w.clock.Now())
		}
		return n == objects && b == bytes
	})
}
