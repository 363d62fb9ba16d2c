package client

import (
	"errors"
	"fmt"
	"time"
)

// What can go wrong, told apart because something else follows from each.
var (
	// ErrUnreachable: no ssh server answered, or the connection broke. It may pass.
	ErrUnreachable = errors.New("guest is unreachable")
	// ErrHostKey: another machine answers at the endpoint. It was told nothing.
	ErrHostKey = errors.New("guest's host key does not match")
	// ErrLogin: the guest doesn't let the key in.
	ErrLogin = errors.New("guest refused the login")
	// ErrClock is an ErrLogin that the clock of the guest or of the API server has caused. See [ClockError].
	ErrClock = fmt.Errorf("%w because its clock and the API server's clock disagree: correct the API server's clock or the host's", ErrLogin)
	// ErrNoAgent: the guest has no infra-guest.
	ErrNoAgent = errors.New("guest has no agent")
	// ErrRefused: the agent said no. The words beside it are the guest's own.
	ErrRefused = errors.New("guest's agent refused")
)

var errTooMuchOutput = errors.New("guest sent too much output")

// ClockError wraps ErrClock with the time that the guest has reported.
type ClockError struct{ GuestTime time.Time }

func (e *ClockError) Error() string {
	return fmt.Sprintf("%v (the guest's time is %s)", ErrClock, e.GuestTime.UTC().Format(time.RFC3339))
}

func (e *ClockError) Unwrap() error { return ErrClock }
