package repostore

import (
	"context"
	"errors"

	"k8s.io/apiserver/pkg/storage"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// deleteCorrupt removes a view that can't be decoded, and its record with it:
// else the next ingest would bring it back. It goes the way of every deletion, by
// an intent and under the record's swap, for an ingest that has read the record
// before would make the view again. Preconditions and validation get no object,
// as in the stock store; a view that can be decoded is refused.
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
		return again, nil // its owner made it over a view that could be decoded
	case sn.Intent != nil: // nobody can settle it
		_, err := s.db.DropIntent(ctx, ref, sn.Intent)
		return retryOr(err)
	case !stamped:
		done, err := s.deletePrivate(ctx, ref, sn, nil)
		if done == finished && err == nil {
			s.compareAll(ctx, ref.Workspace)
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
	m.answered("", err)
	if err != nil {
		return finished, err
	}
	sn.Stamp.CID = rec.CID // whatever it holds now
	return s.deleteRecord(ctx, ref, sn, pre, nil)
}

// finishCorrupt deletes the view after its record. The horizon is not compared: a view
// that can't be read is up to date for nobody.
func (s *Store) finishCorrupt(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, it *objectdb.Intent, rev string) (outcome, error) {
	err := s.db.DeleteView(ctx, ref, sn.View, rev, objectdb.Guard{Intent: it}, nil)
	if !errors.Is(err, objectdb.ErrMoved) {
		return finished, err
	}
	if _, _, err = s.db.ReadCorrupt(ctx, ref); storage.IsNotFound(err) { // somebody else finished it
		return finished, nil
	}
	return retryOr(err)
}

// compareAll brings back what a view without a stamp may have hidden: nothing says
// which record it was. What fails is tried again by the ingest loop.
func (s *Store) compareAll(ctx context.Context, ws string) {
	for _, m := range s.hub.mountsIn(ws) {
		if m.Access == AccessNone {
			continue
		}
		m.progress.RequestResync("a damaged view was deleted")
		_, g := m.progress.Tasks()
		if err := m.compare(ctx, g); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to resync records after deleting a corrupt view", "atprotorepo", klog.KRef(ws, m.Name))
		}
	}
}
