package repostore

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/writequeue"
)

// Delete removes an object. It also removes the object's record, unless the record is retained or
// no longer exists.
func (s *Store) Delete(ctx context.Context, key string, out runtime.Object, pre *storage.Preconditions, validate storage.ValidateObjectFunc, _ runtime.Object, opts storage.DeleteOptions) error {
	ref, err := s.ref(key)
	if err != nil {
		return err
	}
	ctx, release := s.hub.withTicket(ctx, writequeue.User)
	defer release()
	if opts.ExpectTransformOrDecodeError && objectdb.UnsafeDeletion() {
		return s.fail(s.deleteCorrupt(ctx, ref, pre, validate), ref)
	}
	for i := range attempts {
		done, err := s.deleteOnce(ctx, ref, out, pre, validate, i == 0)
		if done == finished {
			return s.fail(err, ref)
		}
		if err := s.backOff(ctx, i); err != nil {
			return s.fail(err, ref)
		}
	}
	return s.fail(s.contended(ref), ref)
}

func (s *Store) deleteOnce(ctx context.Context, ref objectdb.Ref, out runtime.Object, pre *storage.Preconditions, validate storage.ValidateObjectFunc, first bool) (outcome, error) {
	sn, err := s.db.Read(ctx, ref)
	if err != nil {
		return finished, err
	}
	if sn.Intent != nil {
		return retryOr(s.awaitIntent(ctx, ref, sn.Intent, nil))
	}
	if !sn.Exists() && first {
		if sn, err = s.current(ctx, ref); err != nil {
			return finished, err
		}
	}
	if !sn.Exists() {
		return finished, storage.NewKeyNotFoundError(s.db.Keys.View(ref), 0)
	}
	if err := pre.Check(s.db.Keys.View(ref), sn.Obj); err != nil {
		return finished, err
	}
	if err := validate(ctx, sn.Obj.DeepCopyObject()); err != nil {
		return finished, &callerError{err}
	}
	switch {
	case !sn.Stamp.Bound(), sn.Stamp.Missing():
		return s.deletePrivate(ctx, ref, sn, out)
	case s.mapper.Binding(sn.Obj).Retain:
		if changed, err := s.publishFinal(ctx, ref, sn); changed || err != nil {
			return retryOr(err)
		}
		uri, _ := objectdb.ParseURI(sn.Stamp.URI)
		return s.deletePrivate(ctx, ref, sn, out, s.db.DetachOp(ref.Workspace, uri))
	}
	viewOnly, err := s.deletesOnlyView(ctx, ref, sn.Stamp.URI)
	switch {
	case err != nil:
		return finished, err
	case viewOnly:
		return s.deletePrivate(ctx, ref, sn, out)
	default:
		return s.deleteRecord(ctx, ref, sn, pre, out)
	}
}

func retryOr(err error) (outcome, error) {
	if err != nil {
		return finished, err
	}
	return again, nil
}

// deletePrivate removes only the view. If the object's record was deleted earlier, removing the
// view frees the record's URI. If a new record already exists at that URI, it is immediately served
// as a new object.
func (s *Store) deletePrivate(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, out runtime.Object, extra ...clientv3.Op) (outcome, error) {
	s.hub.step("delete.private.before-view")
	err := s.db.DeleteView(ctx, ref, sn.View, sn.Stamp.Rev, objectdb.Guard{}, out, extra...)
	if errors.Is(err, objectdb.ErrMoved) {
		return again, nil
	}
	if err != nil || !sn.Stamp.Bound() {
		return finished, unanswered(err)
	}
	m, uri, err := s.mountFor(ref.Workspace, sn.Stamp.URI)
	if err != nil {
		return finished, nil //nolint:nilerr // not mounted; the next mount lists the record
	}
	m.allowance.release(uri.Key)
	if !sn.Stamp.Orphaned() {
		return finished, nil
	}
	m.deferKey(uri.Key) // retried in the background if the ingest below fails
	m.progress.Wake()
	s.hub.step("delete.private.before-ingest")
	if s.ingest(ctx, m, uri.Key, ingestOptions{wait: true}) == nil {
		m.undefer(uri.Key, uri.String())
	}
	return finished, nil
}

// deleteRecord deletes the record with a compare-and-swap, and then deletes the view. The argument
// out is nil if the view cannot be decoded. An ingest cannot update such a view.
func (s *Store) deleteRecord(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, pre *storage.Preconditions, out runtime.Object) (outcome, error) {
	m, uri, err := s.mountFor(ref.Workspace, sn.Stamp.URI)
	if err == nil {
		err = writable(m)
	}
	if err == nil {
		err = m.awaitTurn(ctx, uri.Key, reserve.Progress)
	}
	if err != nil {
		return finished, err
	}
	it := &objectdb.Intent{Op: objectdb.OpDelete, Nonce: s.hub.nonce(), URI: sn.Stamp.URI, Base: sn.Stamp.CID, BaseRevision: sn.Revision}
	s.hub.step("delete.before-intent")
	if ok, err := s.db.TakeIntent(ctx, ref, it); err != nil {
		return finished, err
	} else if !ok {
		return again, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.hub.putTimeout)
	defer cancel()
	s.hub.step("delete.before-delete")
	commit, err := s.remove(ctx, m, uri, it.Base)
	m.noteResponse("", writeReached(err))
	switch {
	case errors.Is(err, atproto.ErrInvalidSwap):
		s.hub.step("delete.lost-swap")
		if _, err := s.db.DropIntent(ctx, ref, it); err != nil {
			return finished, err
		}
		if out == nil {
			return again, nil
		}
		if err := s.ingest(ctx, m, uri.Key, ingestOptions{wait: true}); err != nil {
			return finished, err
		}
		// The record and its view may have been deleted and recreated as a different object, which this request
		// must not delete.
		if now, err := s.db.Read(ctx, ref); err != nil || now.Exists() && !sameUID(now.Obj, sn.Obj) {
			return finished, errors.Join(err, s.db.DecodeInto(sn.Data, sn.Revision, out))
		}
		return again, nil
	case errors.Is(err, atproto.ErrUnknownOutcome):
		s.db.Disown(ctx, ref, it)
		return finished, fmt.Errorf("delete %s: %w", uri, err)
	case err != nil:
		_, derr := s.db.DropIntent(ctx, ref, it)
		return finished, errors.Join(fmt.Errorf("delete %s: %w", uri, err), derr)
	}
	var rev string
	if commit != nil {
		rev = commit.Rev
	} else if latest, err := m.latestHead(ctx); err != nil { // the record was already deleted
		s.db.Disown(ctx, ref, it)
		return finished, fmt.Errorf("delete %s: %w: %w", uri, atproto.ErrUnknownOutcome, err)
	} else {
		rev = latest.Rev
	}
	s.hub.step("delete.before-view")
	var done outcome
	if out == nil {
		done, err = s.finishCorrupt(ctx, ref, sn, it, rev)
	} else {
		done, err = s.finishDeletion(ctx, ref, m, uri, sn, it, rev, pre, out)
	}
	return done, afterPut("delete", uri, err)
}

// finishDeletion deletes the view of a record whose deletion was committed at rev.
func (s *Store) finishDeletion(ctx context.Context, ref objectdb.Ref, m *mount, uri objectdb.URI, sn objectdb.Snapshot, it *objectdb.Intent, rev string, pre *storage.Preconditions, out runtime.Object) (outcome, error) {
	g := objectdb.Guard{Intent: it, DID: uri.DID, Watermark: it.Watermark}
	for {
		err := s.db.DeleteView(ctx, ref, sn.View, rev, g, out)
		if !errors.Is(err, objectdb.ErrMoved) {
			return finished, err
		}
		now, err := s.putStateOf(ctx, m, ref, uri, it, rev)
		switch {
		case err != nil:
			s.db.Disown(ctx, ref, it)
			return finished, err
		case now == nil:
			return s.deletedByOthers(ctx, ref, m, uri, sn, it, pre, out)
		case now.cid != "": // the record was recreated
			_, err := s.db.DropIntent(ctx, ref, it)
			return retryOr(err)
		}
		rev, g.Watermark = now.rev, now.watermarkRevision
	}
}

// deletedByOthers completes a deletion whose intent was finished or dropped by another caller. The
// record has already been deleted. The returned object's resourceVersion is read after the removal
// of the intent.
func (s *Store) deletedByOthers(ctx context.Context, ref objectdb.Ref, m *mount, uri objectdb.URI, sn objectdb.Snapshot, it *objectdb.Intent, pre *storage.Preconditions, out runtime.Object) (outcome, error) {
	if err := s.ingest(ctx, m, uri.Key, ingestOptions{wait: true}); err != nil {
		return finished, err
	}
	now, err := s.db.Read(ctx, ref)
	switch {
	case err != nil:
		return finished, err
	case now.Exists() && sameUID(now.Obj, sn.Obj):
		return again, nil
	case pre != nil && pre.ResourceVersion != nil && !s.db.DeletedUnchanged(ctx, ref, it):
		return finished, errors.New("the deleted version may not match the resourceVersion precondition")
	}
	return finished, s.db.DecodeInto(sn.Data, now.Head, out)
}

// A record in a read-only repository cannot be deleted. If a default repository or a collection
// serves the record, the object cannot be deleted either, because it would reappear. In any other
// read-only repository, the object is deleted and the record remains. The record need not be marked
// as detached, because such a repository creates objects only at a user's request.
//
// An ingest may have read the record before the view was deleted. That ingest recreates the view in
// only two cases (see newobject.go and rebuild.go):
//   - The record's identity still exists.
//   - A collection serves the record, and that collection is not closing.

// deletesOnlyView reports whether the object is deleted without its record. It returns an error if
// the object cannot be deleted at all.
func (s *Store) deletesOnlyView(ctx context.Context, ref objectdb.Ref, recordAt string) (bool, error) {
	m, uri, err := s.mountFor(ref.Workspace, recordAt)
	switch {
	case err != nil:
		return false, err
	case m.Access == AccessReadWrite:
		return s.holdsIndex(ctx, m, uri)
	case m.Access == AccessNone || m.Withheld:
		return false, writable(m)
	}
	for _, o := range s.hub.mountsIn(ref.Workspace) {
		if o.Repo.DID() != uri.DID {
			continue
		}
		if o.Default {
			return false, fmt.Errorf("%w; it is the workspace's default, so its records appear automatically: set "+
				"spec.record.deletionPolicy to Retain to delete the object and keep its record", writable(o))
		}
		c := o.collection(uri.Collection)
		if c == nil {
			continue
		}
		// This replica may not have observed the collection's deletion yet.
		closing, err := s.db.Closing(ctx, ref.Workspace, c.Owner.Name, c.Owner.UID)
		if err != nil {
			return false, err
		}
		if !closing {
			return false, fmt.Errorf("%w; %s %q makes its records appear: delete that collection, or set "+
				"spec.record.deletionPolicy to Retain to delete this object and keep its record", writable(o), c.Owner.Kind, c.Owner.Name)
		}
	}
	return true, nil
}

// mayTerminate rejects a deletion that would be unable to complete. The check runs before the
// object starts terminating. Otherwise finalizers could free the object's resources even though the
// object cannot be deleted.
func (u *update) mayTerminate(ctx context.Context, sn objectdb.Snapshot, obj runtime.Object) error {
	was, err := meta.Accessor(sn.Obj)
	if err != nil {
		return err
	}
	is, err := meta.Accessor(obj)
	if err != nil {
		return err
	}
	if was.GetDeletionTimestamp() != nil || is.GetDeletionTimestamp() == nil ||
		!sn.Stamp.Bound() || sn.Stamp.Missing() || u.mapper.Binding(obj).Retain {
		return nil
	}
	u.object.Release()
	if _, err = u.deletesOnlyView(ctx, u.ref, sn.Stamp.URI); errors.Is(err, ErrNotMounted) {
		return nil // the repository may be mounted by the time the finalizers are removed
	}
	return err
}
