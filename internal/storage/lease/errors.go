// Package lease defines the errors that package etcdstore returns for a lease, and that the registry handles.
package lease

import "errors"

var (
	// ErrHeld means that another holder's lease has not expired.
	ErrHeld = errors.New("the lease is held by another holder")
	// ErrFenced means that the lease has ended. Another lease may have been granted since.
	ErrFenced = errors.New("the lease has ended")
)
