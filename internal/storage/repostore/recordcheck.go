package repostore

import (
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// An update is computed from the view, which lags behind the record until an event arrives. A swap
// reveals that lag. This file reveals it to the updates that end without a swap (invariant I8 in doc.go).

type (
	trustsViewKey struct{}
	deletionKey   struct{}
)

// TrustView exempts a request for an existing object from the check of its record. It is for the
// requests that guests depend on, which must not call the PDS.
func TrustView(ctx context.Context) context.Context {
	return TrustViewIf(ctx, func() bool { return true })
}

// TrustViewIf is like TrustView, but applies only if exempt returns true. An update calls exempt
// after the update function.
func TrustViewIf(ctx context.Context, exempt func() bool) context.Context {
	return context.WithValue(ctx, trustsViewKey{}, exempt)
}

func trustsView(ctx context.Context) bool {
	exempt, ok := ctx.Value(trustsViewKey{}).(func() bool)
	return ok && exempt()
}

// ForDeletion marks a delete request. It begins with a consistent read, so the update that makes the
// object terminate need not check the record again.
func ForDeletion(ctx context.Context) context.Context {
	return context.WithValue(ctx, deletionKey{}, true)
}

// checkRecord makes the check that a GET makes, at most once in each update. If outdated is true, the
// record no longer matched the view sn, and the update must start again.
//
// An outage causes only a warning, because an update that needs no swap must work without the PDS.
func (u *update) checkRecord(ctx context.Context, sn objectdb.Snapshot) (outdated bool, err error) {
	if trustsView(ctx) || ctx.Value(deletionKey{}) != nil {
		return false, nil
	}
	if !u.checked {
		outdated, err = u.check(ctx, sn)
	}
	if u.unverified {
		warning.AddWarning(ctx, "", fmt.Sprintf("AtprotoRepo %q is unavailable, so the record was not checked; "+
			"this response ignores any recent edit by another client", u.mapper.Binding(sn.Obj).RepoName))
	}
	return outdated, err
}

// check compares the view with the record. It fails if the PDS answers, but the edit that it reports
// cannot be ingested.
func (u *update) check(ctx context.Context, sn objectdb.Snapshot) (outdated bool, err error) {
	outdated, err = u.ingestIfMoved(ctx, sn)
	if outdated && err != nil && outageIn(err) == nil && !errors.Is(err, context.Canceled) {
		return false, err
	}
	u.checked, u.unverified = true, err != nil
	return outdated, nil
}

// checkBeforeTurn checks the record before the update queues for a contended object. A later check
// would cost the update its turn, because it must not block the others while it waits for the PDS.
func (u *update) checkBeforeTurn(ctx context.Context) error {
	mayBeExempt := ctx.Value(trustsViewKey{}) != nil || ctx.Value(deletionKey{}) != nil
	if mayBeExempt || u.checked {
		return nil
	}
	sn, err := u.db.Read(ctx, u.ref)
	if err != nil {
		return err
	}
	_, err = u.check(ctx, sn)
	return err
}

// ingestIfMoved ingests the record if it differs from the view, and reports whether it differed. It
// waits for at most the hub's checkTimeout, and not at all during a known outage.
func (u *update) ingestIfMoved(ctx context.Context, sn objectdb.Snapshot) (moved bool, err error) {
	if !sn.Stamp.Bound() || sn.Stamp.Orphaned() {
		return false, nil
	}
	m, uri, err := u.mountFor(u.ref.Workspace, sn.Stamp.URI)
	if err != nil || m.Access == AccessNone {
		return false, err
	}
	if err := m.knownOutage(); err != nil {
		m.wake() // The PDS may be back.
		return false, err
	}
	u.object.Release()
	// A deadline would make the AtprotoRepo report a slow PDS as unreachable. A cancellation does not.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(u.hub.checkTimeout, cancel)
	defer func() {
		if !timer.Stop() && err != nil {
			m.suspectOutage()
		}
	}()
	cid, err := cidOf(ctx, m, uri)
	if err != nil || cid == sn.Stamp.CID {
		return false, err
	}
	u.hub.step("update.before-ingest")
	return true, u.ingest(ctx, m, uri.Key, ingestOptions{wait: true})
}

// isRefusal reports whether an attempt has failed because of the request or the view. Another view
// could lead to another result. That is not so after a failure of the PDS or the store.
func (u *update) isRefusal(err error) bool {
	if _, own := errors.AsType[*callerError](err); own {
		return true
	}
	err = u.fail(err, u.ref)
	return err != nil && !errors.Is(err, context.Canceled) &&
		!apierrors.IsTimeout(err) && !apierrors.IsServiceUnavailable(err) && !apierrors.IsTooManyRequests(err)
}
