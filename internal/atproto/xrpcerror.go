package atproto

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// XRPCError is an error response from a PDS. It wraps the corresponding sentinel error.
type XRPCError struct {
	// Method is the NSID of the call, and Host is the base URL of the PDS.
	Method, Host string
	// Status is the HTTP status.
	Status int
	// Name and Message come from the response, and are truncated. Either can be empty.
	Name, Message string

	kind error
	// dpop is true if the request had a DPoP proof. The field needsNonce is true if the PDS refused
	// the request only because of the proof's nonce.
	dpop, needsNonce bool
}

// Error implements error.
func (e *XRPCError) Error() string {
	s := fmt.Sprintf("%s at %s: %v: HTTP %d", e.Method, e.Host, e.kind, e.Status)
	if e.Name != "" {
		s += " " + e.Name
	}
	if e.Message != "" {
		s += ": " + e.Message
	}
	return s
}

// Unwrap returns the sentinel error or the RateLimitError.
func (e *XRPCError) Unwrap() error { return e.kind }

// errNotLocated represents two responses of the reference PDS: "Could not locate record" and "Could
// not find repo". They mean that the repository is either inactive or missing.
// Client.checkRepoStatus distinguishes the two cases, so that callers of this package get a
// specific error.
var errNotLocated = errors.New("not located")

// namedErrors maps XRPC error names to sentinel errors. The names come from the lexicons and from
// the reference PDS. An error's name takes precedence over a 4xx status code.
var namedErrors = map[string]error{
	"InvalidSwap":             ErrInvalidSwap,
	"RecordNotFound":          ErrRecordNotFound,
	"RepoNotFound":            ErrRepoNotFound,
	"AccountNotFound":         ErrRepoNotFound,
	"RepoDeactivated":         ErrRepoInactive,
	"RepoTakendown":           ErrRepoInactive,
	"RepoSuspended":           ErrRepoInactive,
	"AccountDeactivated":      ErrRepoInactive,
	"AccountTakedown":         ErrRepoInactive,
	"AccountSuspended":        ErrRepoInactive,
	"ExpiredToken":            ErrUnauthorized,
	"InvalidToken":            ErrUnauthorized,
	"AuthMissing":             ErrUnauthorized,
	"AuthRequired":            ErrUnauthorized,
	"AuthenticationRequired":  ErrUnauthorized,
	"AuthFactorTokenRequired": ErrSecondFactor,
	"BadJwt":                  ErrUnauthorized,
	"BadJwtSignature":         ErrUnauthorized,
	"ScopeMissingError":       ErrUnauthorized,
	"PayloadTooLarge":         ErrTooLarge,
	"PayloadTooLargeError":    ErrTooLarge,
}

// sessionMethods are the calls that exchange credentials for tokens.
var sessionMethods = []string{"com.atproto.server.createSession", "com.atproto.server.refreshSession"}

// classify maps an error response to a sentinel error or a *RateLimitError. write is true if the
// call changes a repository.
func classify(e *XRPCError, write bool, h http.Header, now time.Time) error {
	if e.Status == http.StatusTooManyRequests || e.Name == "RateLimitExceeded" {
		wait, stated := budget.RetryAfter(h, now)
		return &RateLimitError{Host: e.Host, RetryAfter: wait, Unstated: !stated}
	}
	if e.Status >= 500 {
		// The outcome of a write is unknown after a server error. The error can come from a gateway
		// that could not reach the PDS, or from a PDS that failed after it committed the write.
		if write {
			return ErrUnknownOutcome
		}
		return ErrUnavailable
	}
	if s, ok := namedErrors[e.Name]; ok {
		return s
	}
	switch e.Status {
	case http.StatusUnauthorized, http.StatusForbidden:
		if isProxyRefusal(e, h) {
			return ErrUnavailable
		}
		return ErrUnauthorized
	case http.StatusRequestEntityTooLarge:
		return ErrTooLarge
	case http.StatusRequestTimeout:
		if write {
			return ErrUnknownOutcome
		}
		return ErrUnavailable
	case http.StatusBadRequest:
		if strings.HasPrefix(e.Message, "Could not find repo") || strings.HasPrefix(e.Message, "Could not locate record") {
			return errNotLocated
		}
		if write {
			return ErrInvalidRecord
		}
		// These calls contain only credentials, and each PDS has its own name for refusing them.
		// A response without a name can come from a proxy.
		if e.Name != "" && slices.Contains(sessionMethods, e.Method) {
			return ErrUnauthorized
		}
	}
	// The remaining cases include redirects, a 404 from a server that is not a PDS, and
	// unimplemented methods. Nothing was written, and the response reveals nothing about the
	// record.
	return ErrUnavailable
}

// isProxyRefusal reports whether a 401 or 403 response comes from a server in front of the PDS,
// which knows nothing about the credentials. Some PDSes refuse a token with a 401 in plain text.
func isProxyRefusal(e *XRPCError, h http.Header) bool {
	isPage := strings.HasPrefix(h.Get("Content-Type"), "text/html")
	return e.Name == "" && (isPage || e.Status == http.StatusForbidden)
}

// renewable reports whether new credentials could resolve the error.
func renewable(err error) bool {
	var xe *XRPCError
	return errors.As(err, &xe) && errors.Is(xe.kind, ErrUnauthorized) && xe.Status != http.StatusForbidden
}

// loggable truncates text from a PDS and replaces unprintable characters, so that the text is safe to
// log.
func loggable(s string) string {
	printed := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, s)
	return printable.Truncate(printed, 300)
}
