package repostore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// Sentinel errors. This package also returns errors from package atproto and storage errors from
// k8s.io/apiserver.
var (
	// ErrContended means that a write failed because of concurrent writes. It either lost too many
	// races for the record or the record's lock, or timed out in the queue. Nothing was written.
	ErrContended = errors.New("too many concurrent writes")
	// ErrOvertaken means that a write could not finish, although its record may have been
	// committed. Either etcd failed, or another caller settled the intent or changed the object
	// first. The caller must read the object again.
	ErrOvertaken = errors.New("written, but not confirmed")
	// ErrBusy means that another write to this record is in flight.
	ErrBusy = errors.New("a write of this record is in flight")
	// ErrNotMounted means that this process does not currently serve the object's repository.
	ErrNotMounted = errors.New("repository not mounted")
	// ErrRolledBack means that the PDS returned an older state after it had returned a newer one.
	// The PDS was restored from a backup, or is serving a stale copy. The repository's next commit
	// has a higher rev and clears the error.
	ErrRolledBack = errors.New("the repository was rolled back to an earlier revision; reading resumes with its next commit")
	// ErrAccess means that the repository's access level does not allow the operation.
	ErrAccess = errors.New("insufficient repository access")
	// ErrRecordInvalid means that a write would overwrite the contents of an invalid record.
	ErrRecordInvalid = errors.New("the record is not valid")
	// ErrDeclarationFrozen means that the record was deleted and the object is terminating.
	ErrDeclarationFrozen = errors.New("the record was deleted, so the declaration can no longer change")
	// ErrOnHold means that the declaration cannot change until the object is resumed.
	ErrOnHold = errors.New("the deployment is on hold because it differs from its record: see the condition OnHold, and run `kubectl infra resume` first")
	// ErrRunsElsewhere means that making an object private would end another installation's guests.
	ErrRunsElsewhere = errors.New("spec.private: true would delete the record, which ends the guests that another installation runs for it")
	// ErrNoSuchRepo means that spec.record references a repository that is not in the workspace.
	ErrNoSuchRepo = errors.New("no such AtprotoRepo in this workspace")
	// ErrNoSuchRecord means that spec.record.uri references a record that does not exist.
	ErrNoSuchRecord = errors.New("no such record")
	// ErrDetachedExists means that the record exists without an object. Either its object was
	// unbound, or the record was retained when its object was deleted.
	ErrDetachedExists = errors.New("the record already exists and is detached")
	// ErrBinding means that the binding in spec.record cannot be satisfied.
	ErrBinding = errors.New("the record can't be bound")
	// ErrTTL means that a TTL was requested. An etcd lease cannot expire a record.
	ErrTTL = errors.New("a time to live is not supported for objects that are records")
)

// afterPut wraps an error that occurred when the record may already have been committed. The client
// must not conclude from such an error that nothing was written. ErrOverLimit is returned
// unchanged, because the client must shrink the object first.
func afterPut(verb string, uri objectdb.URI, err error) error {
	if err == nil || errors.Is(err, ErrOvertaken) || errors.Is(err, objectdb.ErrOverLimit) {
		return err
	}
	return fmt.Errorf("%s %s: %w: %w", verb, uri, ErrOvertaken, err)
}

// retryAfter is the default retry delay suggested to clients.
const retryAfter = time.Second

// ToAPIError converts an internal error to the API error for the named object. API errors and storage
// errors are returned unchanged.
func ToAPIError(err error, gr schema.GroupResource, name string) error {
	var status apierrors.APIStatus
	var storageErr *storage.StorageError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrOvertaken): // takes precedence, because the put may be committed
		return apierrors.NewTimeoutError(err.Error(), seconds(retryAfter))
	case errors.As(err, &status), errors.As(err, &storageErr), storage.IsInternalError(err):
		return err
	case errors.Is(err, context.Canceled) && !errors.Is(err, errStopping): // the client disconnected
		return err
	case errors.Is(err, ErrContended): // the request is valid, and nothing was written
		return apierrors.NewTooManyRequests(err.Error(), seconds(retryAfter))
	case errors.Is(err, atproto.ErrInvalidSwap), errors.Is(err, ErrRecordInvalid), errors.Is(err, ErrDeclarationFrozen), errors.Is(err, ErrOnHold),
		errors.Is(err, ErrRunsElsewhere):
		return apierrors.NewConflict(gr, name, err)
	case errors.Is(err, ErrAccess):
		return apierrors.NewForbidden(gr, name, err)
	case errors.Is(err, atproto.ErrRateLimited):
		limited := apierrors.NewTooManyRequests(err.Error(), seconds(atproto.RetryAfter(err)))
		limited.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: atproto.CauseRateLimited}}
		return limited
	case errors.Is(err, atproto.ErrUnknownOutcome), errors.Is(err, context.DeadlineExceeded):
		return apierrors.NewTimeoutError(err.Error(), seconds(retryAfter))
	case errors.Is(err, objectdb.ErrOverLimit):
		return overLimitError{apierrors.NewRequestEntityTooLargeError(err.Error())}
	case errors.Is(err, atproto.ErrTooLarge):
		return apierrors.NewRequestEntityTooLargeError(err.Error())
	case errors.Is(err, ErrDetachedExists):
		exists := apierrors.NewAlreadyExists(gr, name)
		exists.ErrStatus.Message += ": " + err.Error()
		return exists
	case errors.Is(err, ErrNoSuchRepo), errors.Is(err, ErrNoSuchRecord), errors.Is(err, ErrBinding), errors.Is(err, ErrTTL),
		errors.Is(err, atproto.ErrInvalidRecord):
		return unprocessable(gr, name, fieldOf(err), err)
	default:
		// The PDS or etcd failed. Return a retryable error, never a 404.
		return unavailable(err)
	}
}

func seconds(d time.Duration) int { return max(1, int((d+time.Second-1)/time.Second)) }

func unavailable(err error) error {
	e := apierrors.NewServiceUnavailable(err.Error())
	if outage, ok := errors.AsType[*objectdb.OutageError](err); ok && outage.Lasting {
		return e // With Retry-After, kubectl would try ten more times before it shows the cause.
	}
	e.ErrStatus.Details = &metav1.StatusDetails{RetryAfterSeconds: int32(seconds(retryAfter))}
	return e
}

// fieldOf returns the field path to report for a rejected binding or record.
func fieldOf(err error) string {
	switch {
	case errors.Is(err, ErrNoSuchRepo):
		return "spec.record.repoRef.name"
	case errors.Is(err, ErrNoSuchRecord):
		return "spec.record.uri"
	case errors.Is(err, atproto.ErrInvalidRecord):
		return "spec"
	default:
		return "spec.record"
	}
}

func unprocessable(gr schema.GroupResource, name, field string, err error) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusUnprocessableEntity, Reason: metav1.StatusReasonInvalid,
		Details: &metav1.StatusDetails{Group: gr.Group, Kind: gr.Resource, Name: name,
			Causes: []metav1.StatusCause{{Type: metav1.CauseTypeFieldValueInvalid, Field: field, Message: err.Error()}}},
		Message: fmt.Sprintf("%s %q is invalid: %s: %v", gr.String(), name, field, err),
	}}
}

type nonIdempotentKey struct{}

// WithNonIdempotent marks the request as not idempotent. For example, a JSON Patch that appends to a list appends twice
// if it is resent.
func WithNonIdempotent(ctx context.Context) context.Context {
	return context.WithValue(ctx, nonIdempotentKey{}, true)
}

// stripRetryAfter removes Retry-After from the timeout error of a non-idempotent write. Clients such as client-go
// automatically resend any request that gets Retry-After, which could apply the write twice.
func stripRetryAfter(ctx context.Context, obj runtime.Object, err error) error {
	var status *apierrors.StatusError
	if !errors.As(err, &status) || status.ErrStatus.Details == nil || !apierrors.IsTimeout(err) || !isNonIdempotent(ctx, obj) {
		return err
	}
	out := &apierrors.StatusError{ErrStatus: *status.ErrStatus.DeepCopy()}
	out.ErrStatus.Details.RetryAfterSeconds = 0
	return out
}

// isNonIdempotent reports whether repeating a write could apply it twice. An example is a create
// request with generateName. The argument obj is nil unless the write creates an object.
func isNonIdempotent(ctx context.Context, obj runtime.Object) bool {
	if ctx.Value(nonIdempotentKey{}) != nil {
		return true
	}
	if obj == nil {
		return false
	}
	m, err := meta.Accessor(obj)
	return err == nil && m.GetGenerateName() != ""
}

// unanswered marks err as an unknown outcome if etcd may have committed the transaction. Use it for
// a transaction that performs a complete write. A transaction that creates an intent does not need
// it, because an intent has no effect until putRecord is called.
func unanswered(err error) error {
	if !maybeCommitted(err) {
		return err
	}
	return fmt.Errorf("%w: %w", atproto.ErrUnknownOutcome, err)
}

// maybeCommitted reports whether etcd may have committed a transaction that failed with err. It returns
// false if etcd rejected or never received the transaction.
func maybeCommitted(err error) bool {
	var etcdErr rpctypes.EtcdError
	if errors.As(err, &etcdErr) {
		switch {
		case errors.Is(err, rpctypes.ErrTimeout), errors.Is(err, rpctypes.ErrTimeoutDueToLeaderFail), errors.Is(err, rpctypes.ErrLeaderChanged),
			errors.Is(err, rpctypes.ErrTimeoutDueToConnectionLost), errors.Is(err, rpctypes.ErrStopped): // proposed, but not confirmed
			return true
		}
		return false
	}
	s, ok := status.FromError(err)
	if !ok || err == nil {
		return false
	}
	switch s.Code() {
	case codes.Unavailable: // the connection was lost or never established
		return !strings.Contains(s.Message(), "while dialing") && !strings.Contains(s.Message(), "handshake failed")
	case codes.Unknown, codes.Internal, codes.Canceled, codes.DeadlineExceeded:
		return true
	default:
		return false
	}
}

// overLimitError is the API error for ErrOverLimit, with status 413. The upstream patch and update
// handlers mistake it for etcd's size error, which is intended (see isTooLargeError in
// k8s.io/apiserver/pkg/endpoints/handlers). They then retry without managedFields, as they do for
// any other kind. Large managedFields therefore cannot block an update.
type overLimitError struct{ *apierrors.StatusError }

// GRPCStatus returns the status that the etcd client uses for an oversized message.
func (overLimitError) GRPCStatus() *status.Status {
	return status.New(codes.ResourceExhausted, "trying to send message larger than max")
}

// Unwrap returns the underlying 413 error.
func (e overLimitError) Unwrap() error { return e.StatusError }
