package simulation

import (
	"context"
	"errors"
	"iter"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"
)

// errCrash is what the calls of a controller that was killed come to.
var errCrash = errors.New("crashed")

// fate of a call.
type fate int

const (
	works fate = iota
	fails      // nothing happens, and it fails
	lost       // it happens, and its answer is lost
)

// run is one reconcile, which stops before each call.
type run struct {
	what  string
	next  func() (string, bool)
	stop  func()
	pause func(string) bool
	fate  fate // of the call that it stops at
	dead  bool
	// again and err are what it came to.
	again time.Time
	err   error
}

type runKey struct{}

// direct is the context of calls that the API server or a user makes. They are not interleaved
// with reconciles. It discards logs.
var direct = klog.NewContext(context.Background(), klog.Logger{})

// begin a reconcile: it stands before its first call then.
func begin(what string, reconcile func(context.Context) (time.Time, error)) *run {
	r := &run{what: what}
	r.next, r.stop = iter.Pull(func(yield func(string) bool) {
		r.pause = yield
		r.again, r.err = reconcile(context.WithValue(direct, runKey{}, r))
	})
	return r
}

// call is what all calls have in common. do changes nothing where it fails.
func call(ctx context.Context, what string, do func() error) error {
	r, scheduled := ctx.Value(runKey{}).(*run)
	if !scheduled {
		return do()
	}
	if r.dead || !r.pause(what) {
		r.dead = true
		return errCrash
	}
	f := r.fate
	r.fate = works
	if f == fails {
		return apierrors.NewServiceUnavailable("it is away")
	}
	if err := do(); err != nil {
		return err
	}
	if f == lost && !strings.HasPrefix(what, "read ") {
		return apierrors.NewTimeoutError("the answer was lost", 1)
	}
	return nil
}
