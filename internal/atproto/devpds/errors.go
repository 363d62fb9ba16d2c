package devpds

import (
	"fmt"
	"net/http"
)

// xrpcError is an error response. The error names and messages match the reference PDS.
type xrpcError struct {
	status        int
	name, message string
}

// Error implements error.
func (e *xrpcError) Error() string { return e.name + ": " + e.message }

// invalidRequest returns a 400 error named InvalidRequest.
func invalidRequest(format string, args ...any) *xrpcError {
	return badRequest("InvalidRequest", format, args...)
}

// badRequest returns a 400 error with the given name.
func badRequest(name, format string, args ...any) *xrpcError {
	return &xrpcError{http.StatusBadRequest, name, fmt.Sprintf(format, args...)}
}

// authRequired returns a 401 error. An empty name or message selects the default.
func authRequired(name, message string) *xrpcError {
	return &xrpcError{http.StatusUnauthorized, or(name, "AuthenticationRequired"), or(message, "Authentication Required")}
}

// internalError returns a 500 error without details.
func internalError() *xrpcError {
	return &xrpcError{http.StatusInternalServerError, "InternalServerError", "Internal Server Error"}
}

// invalidSwap returns the error for a failed swap. The argument named "what" is "Record" or
// "Commit". The argument named "current" is the current CID, or "null" if there is none.
func invalidSwap(what, current string) *xrpcError {
	return badRequest("InvalidSwap", "%s was at %s", what, current)
}
