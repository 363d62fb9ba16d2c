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

// Pending is a lease that was acquired but has no token yet.
type Pending interface {
	// Confirm assigns the token. It returns ErrFenced if the lease has ended in the meantime.
	Confirm(ctx context.Context, token int64) error
	// Drop ends the lease.
	Drop(ctx context.Context)
}
