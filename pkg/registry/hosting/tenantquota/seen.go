package tenantquota

import (
	"context"
	"errors"
)

// ErrMoved is a write's that came after the quota was written which it had seen.
var ErrMoved = errors.New("the tenant's quota was modified concurrently")

// Seen is the quota that a write of a ManagedDeployment depends on. The storage makes that
// write one transaction with a write of the quota as it is, or fails with ErrMoved.
type Seen struct {
	// Key of the quota in the storage; "": the write depends on none.
	Key string
	// Revision of the quota; 0: there was none.
	Revision int64
}

type seenKey struct{}

func withSeen(ctx context.Context) (context.Context, *Seen) {
	seen := &Seen{}
	return context.WithValue(ctx, seenKey{}, seen), seen
}

// SeenFrom is what a write with this context depends on; nil: nothing.
func SeenFrom(ctx context.Context) *Seen {
	if seen, ok := ctx.Value(seenKey{}).(*Seen); ok && seen.Key != "" {
		return seen
	}
	return nil
}
