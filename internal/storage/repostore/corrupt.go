package repostore

import (
	"context"
	"errors"

	"k8s.io/apiserver/pkg/storage"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// deleteCorrupt deletes a view that cannot be decoded. It also deletes the record, because the next
// ingest would otherwise recreate the view. Like any deletion, it uses an intent and a
// compare-and-swap. Otherwise a concurrent ingest could recreate the view from a record that it had
// already read.
//
// As in the upstream store, the preconditions and the validation receive a nil object. The call
// fails if the view can be decoded.
func (s *Store) deleteCorrupt(ctx context.Context, ref objectdb.Ref, pre *storage.Preconditions, validate storage.ValidateObjectFunc) error {
	for i := range attempts {
		done, err := s.deleteCorruptOnce(ctx, ref, pre, validate)
		if done == finished {
			return err
		}
		if err := s.pause(ctx, i); err != nil {
			return err
		}
	}
	return s.contended(ref)
}

func (s *Store) deleteCorruptOnce(ctx context.Context, ref objectdb.Ref, pre *storage.Preconditions, validate storage.ValidateObjectFunc) (outcome, error) {
	sn, stamped, err := s.db.ReadCorrupt(ctx, ref)
	if err != nil {
		return finished, err
	}
	if err := pre.Check(s.db.Keys.View(ref), nil); err != nil {
		return finished, err
	}
	if err := validate(ctx, nil); err != nil {
		return finished, &callerError{err}
	}
	switch {
	case sn.Intent != nil && !s.db.Expired(ref, sn.Intent):
		return again, nil // The intent was taken while the view could still be decoded, so wait for its owner.
	case sn.Intent != nil: // An expired intent cannot be settled without a readable view.
		_, err := s.db.DropIntent(ctx, ref, sn.Intent)
		return retryOr(err)
	case !stamped:
		done, err := s.deletePrivate(ctx, ref, sn, nil)
		if done == finished && err == nil {
			s.resyncAll(ctx, ref.Workspace)
		}
		return done, err
	case !sn.Stamp.Bound(), sn.Stamp.Orphaned():
		return s.deletePrivate(ctx, ref, sn, nil)
	}
	m, uri, err := s.mountFor(ref.Workspace, sn.Stamp.URI)
	if err == nil {
		err = writable(m)
	}
	if err != nil {
		return finished, err
	}
	rec, err := m.Repo.GetRecord(ctx, uri.Key)
	if errors.Is(err, atproto.ErrRecordNotFound) {
		return s.deletePrivate(ctx, ref, sn, nil)
	}
	m.noteResponse("", err)
	if err != nil {
		return finished, err
	}
	sn.Stamp.CID = rec.CID // Delete the record regardless of its current content.
	return s.deleteRecord(ctx, ref, sn, pre, nil)
}

// finishCorrupt deletes an unreadable view after its record was deleted. It skips the watermark
// check, because a replica never marks an unreadable view as up to date.
func (s *Store) finishCorrupt(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, it *objectdb.Intent, rev string) (outcome, error) {
	err := s.db.DeleteView(ctx, ref, sn.View, rev, objectdb.Guard{Intent: it}, nil)
	if !errors.Is(err, objectdb.ErrMoved) {
		return finished, err
	}
	if _, _, err = s.db.ReadCorrupt(ctx, ref); storage.IsNotFound(err) { // Another caller finished the deletion.
		return finished, nil
	}
	return retryOr(err)
}

// resyncAll resyncs every repository of a workspace. It is called after the deletion of a view that
// had no stamp. Only the stamp could have identified the record that needs a new view. If a resync
// fails, the ingest loop retries it.
func (s *Store) resyncAll(ctx context.Context, ws string) {
	for _, m := range s.hub.mountsIn(ws) {
		if m.Access == AccessNone {
			continue
		}
		m.progress.RequestResync("a damaged view was deleted")
		_, g := m.progress.Tasks()
		if err := m.closeGap(ctx, g); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to resync records after deleting a corrupt view", "atprotorepo", klog.KRef(ws, m.Name))
		}
	}
}
