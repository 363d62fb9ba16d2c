package client

import (
	"errors"
	"fmt"
	"time"
)

// These errors are distinct because callers handle each of them differently.
var (
	// ErrUnreachable means that no SSH server answered or that the connection broke. The failure
	// may be temporary.
	ErrUnreachable = errors.New("guest is unreachable")
	// ErrHostKey means that a different machine answers at the endpoint. The client has not sent
	// any credentials or data to that machine.
	ErrHostKey = errors.New("guest's host key does not match")
	// ErrLogin means that the guest rejected the key.
	ErrLogin = errors.New("guest refused the login")
	// ErrClock wraps ErrLogin. It means that the login failed because the clocks of the guest and
	// the API server disagree. See [ClockError].
	ErrClock = fmt.Errorf("%w because its clock and the API server's clock disagree: correct the API server's clock or the host's", ErrLogin)
	// ErrNoAgent means that infra-guest is not installed in the guest.
	ErrNoAgent = errors.New("guest has no agent")
	// ErrRefused means that the agent rejected the request. The wrapping error contains the guest's
	// message.
	ErrRefused = errors.New("guest's agent refused")
	// ErrPortClosed means that the guest is reachable, but did not accept a connection to a port.
	ErrPortClosed = errors.New("guest's port is closed")
	// ErrPaused means that a program was not started, because a backup has stopped the guest's processes.
	ErrPaused = errors.New("guest is paused")
)

var errTooMuchOutput = errors.New("guest sent too much output")

// ClockError wraps ErrClock with the time that the guest has reported.
type ClockError struct{ GuestTime time.Time }

func (e *ClockError) Error() string {
	return fmt.Sprintf("%v (the guest's time is %s)", ErrClock, e.GuestTime.UTC().Format(time.RFC3339))
}

func (e *ClockError) Unwrap() error { return ErrClock }

// ConnectError wraps ErrUnreachable if no TCP connection was made. The cause is then outside the guest's own system.
type ConnectError struct{ Err error }

func (e *ConnectError) Error() string { return e.Err.Error() }
func (e *ConnectError) Unwrap() error { return e.Err }
