package atproto

import (
	"errors"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/budget"
)

// These are the package's sentinel errors. Match them with errors.Is. An error that wraps a
// sentinel describes the call, the repository and the PDS's response. It never contains a token or
// a password.
var (
	// ErrInvalidSwap means that the record does not match the write's swap condition.
	ErrInvalidSwap = errors.New("swap precondition failed")
	// ErrUnsuitable means that the PDS lacks something that every write depends on.
	ErrUnsuitable = errors.New("cannot store this project's records")
	// ErrRecordNotFound means that the repository exists but the record does not.
	ErrRecordNotFound = errors.New("record not found")
	// ErrRepoNotFound means that the PDS does not host this account.
	ErrRepoNotFound = errors.New("repository not found")
	// ErrRepoInactive means that the account is deactivated, suspended or taken down. Its records
	// still exist.
	ErrRepoInactive = errors.New("repository inactive")
	// ErrRateLimited means that the request exceeded either the PDS's rate limit or the local
	// request budget. RetryAfter returns how long to wait.
	ErrRateLimited = errors.New("rate limited")
	// ErrUnauthorized means that the credentials are missing, wrong or revoked, or belong to
	// another account.
	ErrUnauthorized = errors.New("not authorized")
	// ErrSecondFactor means that the main password is not enough for a login, because the account uses two-factor
	// authentication. It wraps ErrUnauthorized.
	ErrSecondFactor = fmt.Errorf("%w: the account uses two-factor authentication, so an app password is required", ErrUnauthorized)
	// ErrTooLarge means that the record exceeds the PDS's size limit.
	ErrTooLarge = errors.New("record too large")
	// ErrInvalidRecord means that the record violates the data model, or that the PDS rejected its
	// content.
	ErrInvalidRecord = errors.New("record refused")
	// ErrUnavailable means that the PDS is unreachable or returned a server error. A write that
	// fails with it was not applied. If the PDS's address is not allowed, the error also matches
	// pdsnet.ErrAddressRefused.
	ErrUnavailable = errors.New("PDS unavailable")
	// ErrDirectoryUnavailable means that the server of a DID document gave no answer. That server
	// is the did:plc directory, or the host of a did:web. The error also matches ErrUnavailable.
	ErrDirectoryUnavailable error = directoryError{}
	// ErrNoWebDocument means that the domain of a did:web does not exist, or that its host answers
	// with something other than the DID document. The error also matches another sentinel. That is
	// ErrDirectoryUnavailable unless the answer is certain, because a resolver that is offline can
	// also deny a domain, and the guests of a known account must survive that.
	ErrNoWebDocument = errors.New("no valid DID document")
	// ErrUnknownOutcome means that a write was sent and its response was lost. The write may have
	// been applied, or may be applied later.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrBadData means that data from the PDS cannot be decoded, or has an invalid CID, proof or
	// signature.
	ErrBadData = errors.New("PDS sent bad data")
	// ErrIncomplete means that an export lacked blocks, because the repository changed during the
	// export or is too large.
	ErrIncomplete = errors.New("incomplete export")

	errOversized = fmt.Errorf("%w: it exceeds the size limit", ErrBadData)
)

// CauseRateLimited is the cause in the status of an API error that stands for ErrRateLimited. The API server also answers
// with 429 if it is busy itself.
const CauseRateLimited = "AccountRateLimited"

// RateLimitError reports when a rate limit resets. It matches ErrRateLimited.
type RateLimitError struct {
	// Host is the PDS to which the limit applies.
	Host string
	// RetryAfter is how long to wait before retrying. It is at least one second.
	RetryAfter time.Duration
	// Unstated is true if the PDS has not said when the limit resets, so RetryAfter is only a minimum.
	Unstated bool
	// Local is true if the local request budget rejected the request before it was sent.
	Local bool
}

// Error implements error.
func (e *RateLimitError) Error() string {
	if e.Unstated {
		return fmt.Sprintf("the PDS %s limits requests, and does not say for how long", e.Host)
	}
	who := "the PDS"
	if e.Local {
		who = "the request budget for"
	}
	return fmt.Sprintf("%s %s limits requests, retry after %s", who, e.Host, e.RetryAfter.Round(time.Second))
}

// Is makes errors.Is(err, ErrRateLimited) true.
func (e *RateLimitError) Is(target error) bool { return target == ErrRateLimited }

// notSent converts an error from Budget.Acquire. A rejected request becomes a RateLimitError, and a
// canceled wait becomes ErrUnavailable.
func notSent(err error) error {
	var refused *budget.RefusedError
	if errors.As(err, &refused) {
		return &RateLimitError{Host: refused.Host, RetryAfter: refused.RetryAfter, Local: true}
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// RetryAfter returns the delay of the RateLimitError in err, or zero if there is none.
func RetryAfter(err error) time.Duration {
	var rl *RateLimitError
	if errors.As(err, &rl) {
		return rl.RetryAfter
	}
	return 0
}
