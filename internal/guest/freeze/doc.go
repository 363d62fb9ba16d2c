//go:build linux

// Package freeze stops a guest's processes, so that a backup can read files that do not change.
//
// A pause is short, and a watchdog process ends the pause if its caller dies. A fence lasts until
// [Unfence] or until the guest restarts. Both stop every process except the agent, the requester's
// commands and systemd's own services. A fence also suspends systemd, so that no unit starts.
//
// The package requires no help from the running agent, because that agent can be from an earlier
// release. Every function returns [ErrNotInGuest] unless the caller is `infra-guest data` in a guest.
package freeze

import (
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrNotInGuest means that the caller cannot tell a guest's processes from those of its host.
	ErrNotInGuest = errors.New("processes can be stopped only by `infra-guest data` inside a guest")
	// ErrExpired means that a pause has reached its time limit, and that the processes have continued.
	ErrExpired = errors.New("the pause has reached its time limit")
	// ErrNotFenced means that the guest has no fence.
	ErrNotFenced = errors.New("the guest is not fenced")
)

// NotStoppedError names the processes that still ran when the time for a pause or a fence ended.
type NotStoppedError struct {
	Processes []string
	cause     error
}

func (e *NotStoppedError) Error() string {
	const maxNamed = 5
	names := strings.Join(e.Processes[:min(len(e.Processes), maxNamed)], ", ")
	if more := len(e.Processes) - maxNamed; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("%s did not stop: %v", names, e.cause)
}

func (e *NotStoppedError) Unwrap() error { return e.cause }
