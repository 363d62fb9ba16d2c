package client

import "errors"

// What can go wrong, told apart because something else follows from each.
var (
	// ErrUnreachable: no ssh server answered, or the connection broke. It may pass.
	ErrUnreachable = errors.New("guest is unreachable")
	// ErrHostKey: another machine answers at the endpoint. It was told nothing.
	ErrHostKey = errors.New("guest's host key does not match")
	// ErrLogin: the guest doesn't let the key in.
	ErrLogin = errors.New("guest refused the login")
	// ErrNoAgent: the guest has no infra-guest.
	ErrNoAgent = errors.New("guest has no agent")
	// ErrRefused: the agent said no. The words beside it are the guest's own.
	ErrRefused = errors.New("guest's agent refused")
)

var errTooMuchOutput = errors.New("guest sent too much output")
