package harness

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
)

// Watch is the signature of a typed client's Watch method.
type Watch func(context.Context, metav1.ListOptions) (watch.Interface, error)

// errAwaited is the error that Await reports if it never sees the object.
var errAwaited = errors.New("the object does not exist yet")

// Await watches the named object until check returns nil, and returns the object. It uses a single
// watch and causes no PDS requests. The test fails after testchild.StartTimeout.
func Await[T any](t testing.TB, begin Watch, name string, check func(T) error) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testchild.StartTimeout)
	defer cancel()
	last := errAwaited
	for {
		found, err := awaitOnce(ctx, begin, name, func(o T) bool {
			last = check(o)
			return last == nil
		})
		if found != nil {
			return *found
		}
		if ctx.Err() != nil {
			t.Fatalf("%s: %v (%v)", name, last, err)
		}
		if err != nil { // The server may be starting, or the permission to watch may not have propagated yet.
			last = Explain(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(testchild.Poll):
		}
	}
}

// awaitOnce reads one watch until an object matches. If the watch ends without a match, awaitOnce
// returns a nil object, with or without an error.
func awaitOnce[T any](ctx context.Context, begin Watch, name string, is func(T) bool) (*T, error) {
	w, err := begin(ctx, metav1.ListOptions{
		FieldSelector: fields.OneTermEqualSelector("metadata.name", name).String(), ResourceVersion: "0",
	})
	if err != nil {
		return nil, err
	}
	defer w.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case e, ok := <-w.ResultChan():
			if !ok {
				return nil, nil //nolint:nilnil // the caller starts a new watch
			}
			if e.Type == watch.Deleted || e.Type == watch.Bookmark {
				continue
			}
			o, isIt := e.Object.(T)
			if !isIt {
				return nil, fmt.Errorf("%s %v", e.Type, e.Object)
			}
			if is(o) {
				return &o, nil
			}
		}
	}
}
