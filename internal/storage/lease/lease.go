// Package lease defines leases with fencing tokens. Package etcdstore stores them, and the registry serves them.
package lease

import (
	"context"
	"errors"
)

var (
	// ErrHeld means that another holder's lease has not expired.
	ErrHeld = errors.New("the lease is held by another holder")
	// ErrFenced means that the lease has ended. Another lease may have been granted since.
	ErrFenced = errors.New("the lease has ended")
)

// Store keeps at most one lease per object key. Leases expire by the store's clock, so all replicas of the server
// agree on them.
type Store interface {
	// Take acquires a lease. If another lease exists, it returns ErrHeld with that lease's holder.
	Take(ctx context.Context, key, holder string, seconds int64) (Pending, error)
	// Renew extends the lease that has the token. It returns ErrFenced if that lease has ended.
	Renew(ctx context.Context, key string, token int64) error
	// Release ends the lease that has the token. It returns ErrFenced if that lease has already ended.
	Release(ctx context.Context, key string, token int64) error
}

// Pending is a lease that was acquired but has no token yet.
type Pending interface {
	// Confirm assigns the token. It returns ErrFenced if the lease has ended in the meantime.
	Confirm(ctx context.Context, token int64) error
	// Drop ends the lease.
	Drop(ctx context.Context)
}
