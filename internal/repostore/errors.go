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
	"socialweb.computer/infra-apiserver/internal/repostore/objectdb"
)

// The sentinels of this package, beside those of package atproto and the
// storage errors of k8s.io/apiserver.
var (
	// ErrContended: a write lost its swap or its lock too often.
	ErrContended = errors.New("too many writes at once")
	// ErrOvertaken: the put stands, or may, but this write couldn't finish it: others
	// settled or changed the object before, or etcd failed. The caller must read.
	ErrOvertaken = errors.New("written, but not confirmed")
	// ErrBusy: another write of this record is in flight.
	ErrBusy = errors.New("a write of this record is in flight")
	// ErrNotMounted: the object's repository is not (yet) served by this process.
	ErrNotMounted = errors.New("repository not mounted")
	// ErrWentBack: the PDS shows the repository as it was before something that was
	// read of it already: it was restored from a backup, or answers from an old
	// copy. The repository's next commit, whose rev is later than all, heals it.
	ErrWentBack = errors.New("the repository went back behind what was read of it; its next commit will be read again")
	// ErrAccess: the repository's access does not allow this.
	ErrAccess = errors.New("access does not allow it")
	// ErrRecordInvalid: the record is not valid and a write would replace what it
	// holds.
	ErrRecordInvalid = errors.New("the record is not valid")
	// ErrDeclarationFrozen: the record is gone and the object is terminating.
	ErrDeclarationFrozen = errors.New("the record was deleted, the declaration can't change any more")
	// ErrOnHold means that the declaration cannot change until the object is resumed.
	ErrOnHold = errors.New("the deployment is on hold because its repository was rolled back: run `kubectl infra resume` first")
	// ErrNoSuchRepo: spec.record names a repository that the workspace lacks.
	ErrNoSuchRepo = errors.New("no such AtprotoRepo in this workspace")
	// ErrNoSuchRecord: spec.record.uri names a record that does not exist.
	ErrNoSuchRecord = errors.New("no such record")
	// ErrDetachedExists: the object's record exists, unbound or retained, and is
	// served by no object.
	ErrDetachedExists = errors.New("the record exists already, detached")
	// ErrBinding: spec.record asks for what can't be.
	ErrBinding = errors.New("the record can't be bound")
	// ErrTTL: a record can't vanish by a lease.
	ErrTTL = errors.New("a time to live is not supported for objects that are records")
)

// afterPut is what a client is told of err, which came after a write of a record that is
// committed, or may be: never that nothing was written. What is over etcd's limit stays
// that, for the object has to become smaller first.
func afterPut(verb string, uri objectdb.URI, err error) error {
	if err == nil || errors.Is(err, ErrOvertaken) || errors.Is(err, objectdb.ErrOverLimit) {
		return err
	}
	return fmt.Errorf("%s %s: %w: %w", verb, uri, ErrOvertaken, err)
}

// retryAfter is what we ask of clients where nothing better is known.
const retryAfter = time.Second

// ToAPIError is the one map from what can go wrong below to what a client of the
// API is told. name is the object's; errors that are API or storage errors
// already pass.
func ToAPIError(err error, gr schema.GroupResource, name string) error {
	var status apierrors.APIStatus
	var storageErr *storage.StorageError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrOvertaken): // whatever came after it, the put stands
		return apierrors.NewTimeoutError(err.Error(), seconds(retryAfter))
	case errors.As(err, &status), errors.As(err, &storageErr), storage.IsInternalError(err):
		return err
	case errors.Is(err, context.Canceled) && !errors.Is(err, errStopping): // the client has gone
		return err
	case errors.Is(err, ErrContended): // nothing was written, and nothing is wrong with it
		return apierrors.NewTooManyRequests(err.Error(), seconds(retryAfter))
	case errors.Is(err, atproto.ErrInvalidSwap), errors.Is(err, ErrRecordInvalid), errors.Is(err, ErrDeclarationFrozen), errors.Is(err, ErrOnHold):
		return apierrors.NewConflict(gr, name, err)
	case errors.Is(err, ErrAccess):
		return apierrors.NewForbidden(gr, name, err)
	case errors.Is(err, atproto.ErrRateLimited):
		return apierrors.NewTooManyRequests(err.Error(), seconds(atproto.RetryAfter(err)))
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
		// The PDS or etcd: not the object's fault, so never a 404, and worth a retry.
		return unavailable(err)
	}
}

func seconds(d time.Duration) int { return max(1, int((d+time.Second-1)/time.Second)) }

func unavailable(err error) error {
	e := apierrors.NewServiceUnavailable(err.Error())
	e.ErrStatus.Details = &metav1.StatusDetails{RetryAfterSeconds: int32(seconds(retryAfter))}
	return e
}

// fieldOf is the field that a refused binding or record is about.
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

type onceKey struct{}

// Once returns a context of a request that does something else when it is sent again: a
// JSON Patch that appends appends twice.
func Once(ctx context.Context) context.Context { return context.WithValue(ctx, onceKey{}, true) }

// notAgain is what a client is told of a write that failed: whoever reads Retry-After
// sends the request again without asking anybody (client-go does, whatever the verb), so
// what may stand already, and would be done twice, has none.
func notAgain(ctx context.Context, obj runtime.Object, err error) error {
	var status *apierrors.StatusError
	if !errors.As(err, &status) || status.ErrStatus.Details == nil || !apierrors.IsTimeout(err) || !once(ctx, obj) {
		return err
	}
	out := &apierrors.StatusError{ErrStatus: *status.ErrStatus.DeepCopy()}
	out.ErrStatus.Details.RetryAfterSeconds = 0
	return out
}

// once tells whether a write would do something else the second time. Another creation
// by generateName makes another object. obj is nil for what creates nothing.
func once(ctx context.Context, obj runtime.Object) bool {
	if ctx.Value(onceKey{}) != nil {
		return true
	}
	if obj == nil {
		return false
	}
	m, err := meta.Accessor(obj)
	return err == nil && m.GetGenerateName() != ""
}

// unanswered is err, of a transaction that is a whole write: its outcome is unknown
// where etcd may have committed it all the same. An intent's is not told so, for
// without its put it does nothing.
func unanswered(err error) error {
	if !maybeCommitted(err) {
		return err
	}
	return fmt.Errorf("%w: %w", atproto.ErrUnknownOutcome, err)
}

// maybeCommitted tells whether etcd may have committed a transaction that failed with
// err. What it refused, and what never reached it, it has not.
func maybeCommitted(err error) bool {
	var told rpctypes.EtcdError
	if errors.As(err, &told) {
		switch {
		case errors.Is(err, rpctypes.ErrTimeout), errors.Is(err, rpctypes.ErrTimeoutDueToLeaderFail), errors.Is(err, rpctypes.ErrLeaderChanged),
			errors.Is(err, rpctypes.ErrTimeoutDueToConnectionLost), errors.Is(err, rpctypes.ErrStopped): // proposed, and not seen applied
			return true
		}
		return false
	}
	s, ok := status.FromError(err)
	if !ok || err == nil {
		return false
	}
	switch s.Code() {
	case codes.Unavailable: // the connection went, or there was none
		return !strings.Contains(s.Message(), "while dialing") && !strings.Contains(s.Message(), "handshake failed")
	case codes.Unknown, codes.Internal, codes.Canceled, codes.DeadlineExceeded:
		return true
	default:
		return false
	}
}

// overLimitError is what a client is told of ErrOverLimit: a 413, in which the handlers of
// patches and updates see etcd's refusal as well (isTooLargeError in
// k8s.io/apiserver/pkg/endpoints/handlers). They try once more without managedFields
// then, as with every other kind: who manages what must not keep an object from being
// changed.
type overLimitError struct{ *apierrors.StatusError }

// GRPCStatus is how etcd's client tells of a message that is too large.
func (overLimitError) GRPCStatus() *status.Status {
	return status.New(codes.ResourceExhausted, "trying to send message larger than max")
}

// Unwrap is the 413 alone.
func (e overLimitError) Unwrap() error { return e.StatusError }
