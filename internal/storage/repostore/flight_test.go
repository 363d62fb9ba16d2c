package repostore

import (
	"context"
	"errors"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// A flight lets several requests share one run of a function. The run uses the hub's context, and
// inherits only the workspace from the first request. The run continues if that request is
// canceled. When the hub stops, it cancels the run and waits for the run to end. TestMain detects
// leaked goroutines.
func TestFlightBelongsToTheHub(t *testing.T) {
	w := newWorld(t)
	r := w.replica("A")
	inside, ended := make(chan context.Context), make(chan struct{})
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- r.hub.Run(ctx) }()
	eventually(t, "the hub to run", r.hub.running.Load)
	eventually(t, "the hub's context", func() bool { r.hub.mu.RLock(); defer r.hub.mu.RUnlock(); return r.hub.base != nil })
	f := flight{owner: r.hub, workspace: w.ws, timeout: testTimeout}
	work := func(ctx context.Context) error { // The second run starts during the shutdown.
		select {
		case inside <- ctx:
			<-ctx.Done()
			close(ended)
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	caller, leave := context.WithCancel(request.WithUser(warning.WithWarningRecorder(t.Context(), &warnings{}), &user.DefaultInfo{Name: "alice"}))
	left := make(chan error, 1)
	go func() { left <- f.do(caller, work) }()
	run := <-inside
	if u, ok := request.UserFrom(run); ok {
		t.Errorf("the run has the user %s, want none", u.GetName())
	}
	var heard warnings
	warning.AddWarning(run, "", "x") // The run has no warning recorder.
	if len(heard.all) > 0 {
		t.Errorf("the caller got the warnings %q, want none", heard.all)
	}
	if ws, _ := workspaces.From(run); ws != w.ws {
		t.Errorf("the run has the workspace %q, want the flight's workspace", ws)
	}
	leave()
	if err := <-left; !errors.Is(err, context.Canceled) {
		t.Errorf("the canceled caller got %v, want context.Canceled", err)
	}
	if run.Err() != nil {
		t.Error("the run was canceled together with its caller")
	}
	second := make(chan error, 1)
	go func() { second <- f.do(t.Context(), work) }()
	eventually(t, "a second caller", func() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.next != nil })
	stop()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
	default:
		t.Error("the hub stopped before the run ended")
	}
	if err := <-second; !errors.Is(err, errStopping) {
		t.Errorf("the second caller: %v, want errStopping", err)
	}
	if err := f.do(t.Context(), work); !errors.Is(err, errStopping) {
		t.Errorf("call after the hub stopped: %v, want errStopping", err)
	}
}

// In this test, the server stops while a consistent list is waiting for the PDS. The list request
// must return 503.
func TestBarrierEndsWithTheHub(t *testing.T) {
	w := newWorld(t)
	r := w.replica("A")
	asked := make(chan struct{})
	ctx, stop := context.WithCancel(t.Context())
	w.repo.hook = func(ctx context.Context, call string, _ atproto.Key) memFault {
		if call == "latest" {
			close(asked)
			<-ctx.Done()
			return memFault{err: errors.Join(atproto.ErrUnavailable, ctx.Err())}
		}
		return memFault{}
	}
	r.hub.mu.Lock()
	r.hub.base = ctx // Calling Run instead would start other goroutines that call the PDS.
	r.hub.mu.Unlock()
	list := start(func() (*widget, error) {
		_, err := r.list(r.ctx())
		return nil, err
	})
	<-asked
	stop()
	if res := awaitResult(t, "the list", list); !apierrors.IsServiceUnavailable(res.err) || !strings.Contains(res.err.Error(), errStopping.Error()) {
		t.Errorf("list during the shutdown: %v, want 503 with errStopping", res.err)
	}
	r.hub.wg.Wait()
}
