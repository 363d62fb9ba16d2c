package hosting

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/types"
)

// errDeleted interrupts an Apply call, which can wait for minutes if a guest does not shut down.
var errDeleted = errors.New("the deployment is being deleted")

// applyCall is an Apply call in progress.
type applyCall struct {
	uid    types.UID
	cancel context.CancelCauseFunc
}

// untilDeleted returns a context that ends with errDeleted when the deletion of a deployment begins.
func (r *Reconciler) untilDeleted(ctx context.Context, k Key, uid types.UID) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	r.applying.Store(k, applyCall{uid, cancel})
	r.interruptIfDeleted(k) // The event may have arrived already.
	return ctx, func() {
		r.applying.Delete(k)
		cancel(nil)
	}
}

// interruptIfDeleted cancels the Apply call of a deployment that is being deleted.
func (r *Reconciler) interruptIfDeleted(k Key) {
	if value, ok := r.applying.Load(k); ok {
		if call, d := value.(applyCall), r.cached(k); d != nil && d.UID == call.uid && d.DeletionTimestamp != nil {
			call.cancel(errDeleted)
		}
	}
}
