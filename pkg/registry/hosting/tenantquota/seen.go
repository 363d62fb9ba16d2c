package tenantquota

import (
	"context"
	"errors"
)

// ErrMoved means that the quota was modified after the write read it.
var ErrMoved = errors.New("the tenant's quota was modified concurrently")

// Seen identifies the quota that was checked for a write of a ManagedDeployment. The storage must
// write the deployment and rewrite that quota in one transaction. It must fail with ErrMoved if the
// quota's revision has changed.
type Seen struct {
	// Key is the quota's storage key. It is empty if the write depends on no quota.
	Key string
	// Revision is the quota's revision, or 0 if the quota did not exist.
	Revision int64
}

type seenKey struct{}

func withSeen(ctx context.Context) (context.Context, *Seen) {
	seen := &Seen{}
	return context.WithValue(ctx, seenKey{}, seen), seen
}

// SeenFrom returns the quota that the context's write depends on, or nil if there is none.
func SeenFrom(ctx context.Context) *Seen {
	if seen, ok := ctx.Value(seenKey{}).(*Seen); ok && seen.Key != "" {
		return seen
	}
	return nil
}
