package client

import (
	"errors"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// absentError means that a reference names a deployment or a contract that does not exist.
type absentError struct{ message string }

func (e *absentError) Error() string { return e.message }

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
