package simulation

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"
)

// After a controller has been killed, all of its API calls return errCrash.
var errCrash = errors.New("crashed")

// outcome is the result that the scheduler chooses for a call.
type outcome int

const (
	works outcome = iota
	fails         // The call fails and has no effect.
	lost          // The call takes effect, but its response is lost.
)

// run represents one call of Reconcile. A run pauses before each API call.
type run struct {
	what    string
	next    func() (string, bool)
	stop    func()
	pause   func(string) bool
	outcome outcome // of the pending call
	dead    atomic.Bool
	// requeueAt and err are the results of the reconcile.
	requeueAt time.Time
	err       error
}

type runKey struct{}

// direct is the context for calls that the API server or a user makes. These calls are not
// interleaved with reconciles. The context's logger discards its output.
var direct = klog.NewContext(context.Background(), klog.Logger{})

// begin prepares a reconcile without starting it. Each call of run.next advances the reconcile to
// its next API call.
func begin(what string, reconcile func(context.Context) (time.Time, error)) *run {
	r := &run{what: what}
	r.next, r.stop = iter.Pull(func(yield func(string) bool) {
		r.pause = yield
		r.requeueAt, r.err = reconcile(context.WithValue(direct, runKey{}, r))
	})
	return r
}

// call wraps every simulated API call. It first pauses the reconciler. The scheduler
// then decides whether the call succeeds, fails or loses its response. If the function "do" returns
// an error, it must not have changed anything.
func call(ctx context.Context, what string, do func() error) error {
	r, scheduled := ctx.Value(runKey{}).(*run)
	if !scheduled {
		return do()
	}
	if r.dead.Load() || !r.pause(what) {
		r.dead.Store(true)
		return errCrash
	}
	f := r.outcome
	r.outcome = works
	if f == fails {
		return apierrors.NewServiceUnavailable("injected failure")
	}
	if err := do(); err != nil {
		return err
	}
	if f == lost && !strings.HasPrefix(what, "read ") {
		return apierrors.NewTimeoutError("the response was lost", 1)
	}
	return nil
}
