package client

import (
	"errors"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// absentError means that a reference names a deployment or a contract that does not exist.
type absentError struct {
	message string
	// mistyped is true if the missing deployment's name could be a misspelled type.
	mistyped bool
}

func (e *absentError) Error() string { return e.message }

// uncheckedError means that no Infra has a name, and that the server has refused to say whether an
// EphemeralInfra has that name.
type uncheckedError struct{ absent, cause error }

func (e *uncheckedError) Error() string {
	return fmt.Sprintf("%v; EphemeralInfras could not be checked: %v", e.absent, e.cause)
}

func (e *uncheckedError) Unwrap() error { return e.absent }

// IsUnchecked reports whether an absent name could still belong to an EphemeralInfra that the user may not read.
func IsUnchecked(err error) bool {
	_, unchecked := errors.AsType[*uncheckedError](err)
	return unchecked
}

// IsMistyped reports whether an absent deployment's name could be a misspelled type.
func IsMistyped(err error) bool {
	absent, ok := errors.AsType[*absentError](err)
	return ok && absent.mistyped
}

// IsNotServed reports whether a request has failed because the server does not have the requested
// API. Such a server also answers with 404, but the answer says nothing about any object.
func IsNotServed(err error) bool {
	var status apierrors.APIStatus
	return apierrors.IsNotFound(err) && errors.As(err, &status) &&
		strings.HasPrefix(status.Status().Message, "the server could not find the requested resource")
}

// IsAbsent reports whether the server has confirmed that an object or a contract does not exist.
func IsAbsent(err error) bool {
	_, absent := errors.AsType[*absentError](err)
	return absent || apierrors.IsNotFound(err) && !IsNotServed(err)
}
