package atproto

import (
	"errors"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// noAnswer returns the sentinel for a request for a DID document that has failed with err. A
// refused address is a decision of this process, and not an outage of the directory.
func noAnswer(err error) error {
	if errors.Is(err, pdsnet.ErrAddressRefused) {
		return ErrUnavailable
	}
	return ErrDirectoryUnavailable
}

// directoryError is the type of ErrDirectoryUnavailable.
type directoryError struct{}

// Error implements error.
func (directoryError) Error() string { return "directory unavailable" }

// Is makes errors.Is(err, ErrUnavailable) true.
func (directoryError) Is(target error) bool { return target == ErrUnavailable }
