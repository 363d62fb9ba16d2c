package bindings

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/kcp/export"
	"socialweb.computer/infra-apiserver/internal/testutil/testkcp"
)

// watcherFixture is a Watcher that the test polls manually.
type watcherFixture struct {
	*Watcher
	t     *testing.T
	kcp   *testkcp.KCP
	clock *testclock.FakeClock

	mu          sync.Mutex
	of, changed []string
	bound, gone int
	complete    bool
}

// newWatcherFixture binds w1 and w2 on the first shard and w3 on the second. All three workspaces
// have objects.
func newWatcherFixture(t *testing.T) *watcherFixture {
	t.Helper()
	l := &watcherFixture{t: t, kcp: testkcp.Start(t, 2), clock: testclock.NewFakeClock(time.Now()), of: []string{"w1", "w2", "w3"}}
	l.kcp.Shard(0).Bind("w1", true)
	l.kcp.Shard(0).Bind("w2", true)
	l.kcp.Shard(1).Bind("w3", true)
	l.restart()
	return l
}

// restart replaces the Watcher with a new one that has no state.
func (l *watcherFixture) restart() {
	l.t.Helper()
	client, err := export.New(l.kcp.Config, testkcp.Export)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(client.CloseIdle)
	l.Watcher = New(Config{
		Export: client, Clock: l.clock,
		Workspaces: func() []string { return l.of },
		Changed: func(ws string) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.changed = append(l.changed, ws)
		},
		Observe: func(bound, gone int, complete bool) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.bound, l.gone, l.complete = bound, gone, complete
		},
	})
}

// after advances the clock by d, polls once, and checks the states of w1, w2 and w3.
func (l *watcherFixture) after(d time.Duration, want ...State) {
	l.t.Helper()
	l.clock.Step(d)
	l.Poll(l.t.Context())
	for i, s := range want {
		if got := l.State(fmt.Sprintf("w%d", i+1)); got != s {
			l.t.Errorf("w%d: state %d, want %d", i+1, got, s)
		}
	}
}

// A workspace counts as gone if two complete polls omit it and those polls are GracePeriod apart.
// It counts as bound again as soon as a poll lists it. Other workspaces are unaffected.
func TestGone(t *testing.T) {
	l := newWatcherFixture(t)
	if got := l.State("w1"); got != Unknown {
		t.Errorf("state before the first poll = %d, want Unknown", got)
	}
	l.after(0, Bound, Bound, Bound)
	l.kcp.Shard(0).Unbind("w1")
	l.after(PollInterval, Bound, Bound, Bound)
	l.after(GracePeriod-time.Second, Bound, Bound, Bound)
	l.changed = nil
	l.after(time.Second, Gone, Bound, Bound)
	if !slices.Equal(l.changed, []string{"w1"}) || l.bound != 2 || l.gone != 1 || !l.complete {
		t.Errorf("changed = %q, bound = %d, gone = %d, complete = %t; want [w1], 2, 1, true", l.changed, l.bound, l.gone, l.complete)
	}
	l.changed = nil
	l.after(time.Hour, Gone, Bound, Bound)
	if len(l.changed) > 0 {
		t.Errorf("changed = %q, want no repeated notification", l.changed)
	}
	l.kcp.Shard(1).Bind("w1", false) // The workspace binds on another shard, without accepting the claim.
	l.after(0, Bound, Bound, Bound)
	if !slices.Equal(l.changed, []string{"w1"}) || l.gone != 0 {
		t.Errorf("changed = %q, gone = %d; want [w1], 0", l.changed, l.gone)
	}
	// The grace period restarts if the workspace reappears before the period has ended.
	l.kcp.Shard(1).Unbind("w1")
	l.after(PollInterval, Bound, Bound, Bound)
	l.kcp.Shard(1).Bind("w1", true)
	l.after(PollInterval, Bound, Bound, Bound)
	l.kcp.Shard(1).Unbind("w1")
	l.after(GracePeriod, Bound, Bound, Bound)
	l.after(GracePeriod, Gone, Bound, Bound)
}

// No workspace is marked as gone while kcp's responses are incomplete, no matter how long that
// lasts.
func TestIncompletePollMarksNothingAsGone(t *testing.T) {
	on := func(path string, f func(http.ResponseWriter)) func(http.ResponseWriter, *http.Request) bool {
		return func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.Contains(r.URL.Path+"?"+r.URL.RawQuery, path) {
				return false
			}
			f(w)
			return true
		}
	}
	refuse := func(err *apierrors.StatusError) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) { testkcp.Refuse(w, err) }
	}
	text := func(s string) func(http.ResponseWriter) { return func(w http.ResponseWriter) { fmt.Fprint(w, s) } }
	const list = `{"kind":"APIBindingList","items":[`
	for name, fault := range map[string]func(http.ResponseWriter, *http.Request) bool{
		"the slice is unavailable":      on("endpointslices", refuse(apierrors.NewInternalError(errors.New("etcd")))),
		"the slice does not exist":      on("endpointslices", func(w http.ResponseWriter) { http.NotFound(w, nil) }),
		"the slice of another export":   on("endpointslices", text(`{"spec":{"export":{"name":"other"}}}`)),
		"no condition yet":              on("endpointslices", text(`{"spec":{"export":{"name":"computecontracts"}}}`)),
		"an invalid endpoint":           on("endpointslices", text(`{"spec":{"export":{"name":"computecontracts"}},"status":{"endpoints":[{"url":"http://x"}]}}`)),
		"a shard is broken":             on("shard-b", refuse(apierrors.NewInternalError(errors.New("etcd")))),
		"a shard returns 403":           on("shard-b", refuse(apierrors.NewForbidden(schema.GroupResource{Group: "apis.kcp.io", Resource: "apibindings"}, "", errors.New("denied")))),
		"a shard has no export":         on("shard-b", func(w http.ResponseWriter) { http.NotFound(w, nil) }),
		"a shard returns 401":           on("shard-b", refuse(apierrors.NewUnauthorized("who"))),
		"no JSON":                       on("shard-b", text("ok")),
		"the wrong kind":                on("shard-b", text(`{"kind":"Status"}`)),
		"a truncated response":          on("shard-b", text(list)),
		"the second page fails":         on("continue=250", refuse(apierrors.NewResourceExpired("too old"))),
		"a binding without a workspace": on("shard-b", text(list+`{"spec":{"reference":{"export":{"name":"computecontracts"}}}}]}`)),
	} {
		t.Run(name, func(t *testing.T) {
			l := newWatcherFixture(t)
			for i := range 300 {
				l.kcp.Shard(1).Bind(fmt.Sprintf("v%d", i), true)
			}
			l.after(0, Bound, Bound, Bound)
			if l.bound != 303 || !l.complete {
				t.Fatalf("bound = %d, want 303 after a complete poll", l.bound)
			}
			l.kcp.Shard(0).Unbind("w1")
			l.kcp.Fail(fault)
			for range 3 {
				l.after(time.Hour, Bound, Bound, Bound)
			}
			if l.complete {
				t.Error("the poll is reported as complete, want incomplete")
			}
			l.kcp.Fail(nil)
			l.after(time.Hour, Bound, Bound, Bound)
			l.after(GracePeriod, Gone, Bound, Bound)
		})
	}
}

// While the APIExport is invalid, kcp lists no endpoints. The Watcher must not conclude that any
// workspace is gone.
func TestInvalidExportMarksNothingAsGone(t *testing.T) {
	l := newWatcherFixture(t)
	l.after(0, Bound, Bound, Bound)
	l.kcp.Invalidate("APIExportNotFound")
	l.after(time.Hour, Bound, Bound, Bound)
	l.after(time.Hour, Bound, Bound, Bound)
	l.restart()
	l.after(time.Hour, Unknown, Unknown, Unknown)
	l.after(time.Hour, Unknown, Unknown, Unknown)
	l.kcp.Invalidate("")
	l.after(0, Bound, Bound, Bound)
}

// kcp removes a shard from the endpoint slice when the shard's last workspace unbinds. The Watcher
// must keep polling that shard.
func TestShardWithoutWorkspaces(t *testing.T) {
	l := newWatcherFixture(t)
	l.after(0, Bound, Bound, Bound)
	l.kcp.Shard(1).Unbind("w3")
	l.kcp.Fail(func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.Contains(r.URL.Path, "shard-b") {
			return false
		}
		testkcp.Refuse(w, apierrors.NewInternalError(errors.New("away")))
		return true
	})
	l.after(time.Hour, Bound, Bound, Bound)
	l.after(time.Hour, Bound, Bound, Bound)
	l.kcp.Fail(nil)
	l.after(0, Bound, Bound, Bound)
	l.after(GracePeriod, Bound, Bound, Gone)
	// Bound workspaces stay bound even if the APIExportEndpointSlice no longer lists any shard.
	l.kcp.Unlist(true)
	l.after(time.Hour, Bound, Bound, Gone)
	l.after(time.Hour, Bound, Bound, Gone)
	l.kcp.Unlist(false)
	// A shard is ignored once all of its workspaces have moved to other shards.
	for _, ws := range []string{"w1", "w2"} {
		l.kcp.Shard(1).Bind(ws, true)
		l.kcp.Shard(0).Unbind(ws)
	}
	l.kcp.Fail(func(w http.ResponseWriter, r *http.Request) bool {
		if strings.Contains(r.URL.Path, "shard-a") {
			http.NotFound(w, r)
			return true
		}
		return false
	})
	l.after(0, Bound, Bound, Gone)
	if !l.complete {
		t.Error("the poll is incomplete because of a shard that has no workspaces")
	}
}

// If no shard lists a workspace when the Watcher starts, the workspace is Unknown until GracePeriod
// has passed. An unlisted workspace also starts as Unknown if it gets its first objects while the
// Watcher is running.
func TestStart(t *testing.T) {
	l := newWatcherFixture(t)
	l.kcp.Shard(0).Unbind("w1")
	l.after(0, Unknown, Bound, Bound)
	l.after(GracePeriod, Gone, Bound, Bound)
	l.restart()
	l.after(time.Hour, Unknown, Bound, Bound)
	l.after(GracePeriod, Gone, Bound, Bound)
	l.of = append(l.of, "w4")
	if got := l.State("w4"); got != Unknown {
		t.Errorf("state before the workspace was polled = %d, want Unknown", got)
	}
	l.after(time.Hour, Gone, Bound, Bound)
	if got := l.State("w4"); got != Unknown {
		t.Errorf("state after the first poll = %d, want Unknown", got)
	}
	// If a workspace is gone and no longer has any objects, the Watcher forgets it.
	l.of = nil
	l.after(PollInterval, Unknown, Bound, Bound)
	if l.gone != 0 || l.bound != 2 {
		t.Errorf("gone = %d, bound = %d; want 0, 2", l.gone, l.bound)
	}
}

// Run polls repeatedly, and returns when its context is canceled.
func TestRun(t *testing.T) {
	l := newWatcherFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	rounds := make(chan struct{}, 1)
	l.Observe = func(int, int, bool) { rounds <- struct{}{} }
	go func() {
		defer close(ended)
		l.Run(ctx)
	}()
	<-rounds
	for range 3 {
		l.clock.Step(PollInterval)
		<-rounds
	}
	cancel()
	<-ended
}
