package repostore

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// This file handles public writes (publicwrite.go) that race with another writer.

// cancel drops an intent whose put wrote nothing. held is false if another caller settled the intent first.
// If another writer put identical bytes, the write's private part may then be persisted; done and err
// report the result.
func (s *Store) giveUp(ctx context.Context, w publicWrite, it *objectdb.Intent, out runtime.Object) (done outcome, held bool, err error) {
	held, err = s.db.DropIntent(ctx, w.ref, it)
	if err != nil || held {
		return finished, held, err
	}
	if w.op == objectdb.OpCreate {
		// The object may exist, with a record that another writer created.
		return finished, false, fmt.Errorf("%s %q: %w", s.db.Resource.Resource, w.ref.Name, ErrOvertaken)
	}
	done, err = s.overtaken(ctx, w, it, out)
	return done, false, err
}

// lostSwap handles a put that failed because the record no longer matches the view. It ingests the record,
// and may find that another caller rolled this write forward.
func (s *Store) lostSwap(ctx context.Context, w publicWrite, it *objectdb.Intent, out runtime.Object) (outcome, error) {
	s.hub.step(string(w.op) + ".lost-swap")
	held, err := s.db.DropIntent(ctx, w.ref, it)
	if err != nil {
		return finished, err
	}
	done, err := s.afterLostSwap(ctx, w, it, held, out)
	if !held { // another caller may have rolled it forward
		err = afterPut("put", w.uri, err)
	}
	return done, err
}

// afterLostSwap continues a write after its intent was removed: by this write if held is true, otherwise by
// another caller.
func (s *Store) afterLostSwap(ctx context.Context, w publicWrite, it *objectdb.Intent, held bool, out runtime.Object) (outcome, error) {
	o := ingestOptions{wait: true}
	if w.op == objectdb.OpUpdate && held {
		o.lost = &lostWrite{base: fmt.Sprint(w.base.Revision)}
	}
	s.hub.step(string(w.op) + ".dropped")
	if err := s.ingest(ctx, w.mount, w.uri.Key, o); err != nil {
		return finished, err
	}
	if o.lost != nil {
		if err := s.reportConflict(ctx, w, o.lost); err != nil {
			return finished, err
		}
	}
	// A create that was rolled forward despite the failed swap adopted another writer's record, so it is not
	// acknowledged.
	if held || w.op != objectdb.OpCreate {
		if ok, err := s.ownsView(ctx, w.ref, it, out); ok || err != nil {
			return finished, err
		}
	}
	if !held {
		// The intent was either dropped, or rolled forward on identical bytes and then overwritten. Do not report a
		// conflict, because the private part may be persisted.
		return finished, fmt.Errorf("%s %q: %w", s.db.Resource.Resource, w.ref.Name, ErrOvertaken)
	}
	return again, nil
}

// ownsView reports whether this write produced the view or a predecessor, based on the nonce (I3).
// If so, it decodes the view into out.
func (s *Store) ownsView(ctx context.Context, ref objectdb.Ref, it *objectdb.Intent, out runtime.Object) (bool, error) {
	sn, err := s.db.Read(ctx, ref)
	if err != nil || !sn.Exists() || !sn.Stamp.HasNonce(it.Nonce) {
		return false, err
	}
	return true, s.db.DecodeInto(sn.Data, sn.Revision, out)
}

// overtaken handles a committed put whose intent no longer exists, because another caller rolled it forward
// or dropped it after it expired.
func (s *Store) overtaken(ctx context.Context, w publicWrite, it *objectdb.Intent, out runtime.Object) (outcome, error) {
	sn, err := s.db.Read(ctx, w.ref)
	switch {
	case err != nil:
		return finished, afterPut("put", w.uri, err)
	case sn.Exists() && sn.Stamp.HasNonce(it.Nonce):
		return finished, s.db.DecodeInto(sn.Data, sn.Revision, out)
	case sn.Exists() && w.op == objectdb.OpUpdate && sameUID(sn.Obj, w.obj):
		return repair, nil
	default:
		return finished, fmt.Errorf("%s %q: %w", s.db.Resource.Resource, w.ref.Name, ErrOvertaken)
	}
}

// A committed put is written to the view at the rev of its commit. If the record has since been reverted to
// match the view, another replica's full resync may have declared the view up to date, because a resync
// ignores intents. The watermark is then past the put, whose state must no longer be exposed (I7). Every
// transaction that finishes a put therefore compares the watermark. If the watermark is past the put, the
// record is reread, and the write succeeds only if the record still matches.
//
// The fence need not be compared: while the intent is open, no other writer creates or deletes this view,
// and no other object can bind the record (I2).

// putState is the state of a record after a put that is known to be committed.
type putState struct {
	cid               string // the record's CID at rev; empty if there is no record
	rev               string
	watermarkRevision int64
}

// putStateOf returns the current state of the record that the intent's put committed at rev. It returns nil if
// another caller removed the intent or the view was lost.
func (s *Store) putStateOf(ctx context.Context, m *mount, ref objectdb.Ref, uri objectdb.URI, it *objectdb.Intent, rev string) (*putState, error) {
	_, sn, err := s.db.ReadByRecord(ctx, ref.Workspace, uri, &ref)
	if err != nil {
		return nil, err
	}
	if sn.Intent == nil || sn.Intent.ModRevision != it.ModRevision || sn.Revision != it.BaseRevision {
		return nil, nil //nolint:nilnil // documented
	}
	if rev >= sn.Watermark {
		return &putState{cid: it.Target, rev: rev, watermarkRevision: sn.WatermarkRevision}, nil
	}
	s.hub.step("outrun.before-record")
	rec, commit, err := m.Repo.ProveRecord(ctx, uri.Key)
	m.noteResponse(commit.Rev, err)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", uri, err)
	}
	return &putState{cid: cidIn(rec), rev: commit.Rev, watermarkRevision: sn.WatermarkRevision}, nil
}

// lostWrite is a write that lost to an external edit. The ingest of that edit reports it in the
// SyncConflict condition.
type lostWrite struct {
	// base is the resourceVersion that the write was based on.
	base string
}

// reportConflict sets the SyncConflict condition if another ingest, unaware of the write, applied the edit after
// the intent was dropped and before the write's own ingest. It does nothing if an API write has changed the
// record since, which would have cleared the condition, or if the edit did not change the declaration.
func (s *Store) reportConflict(ctx context.Context, w publicWrite, lost *lostWrite) error {
	before, err := s.translate.Declaration(w.base.Obj)
	if err != nil {
		return err
	}
	for range attempts {
		sn, err := s.db.Read(ctx, w.ref)
		if err != nil {
			return err
		}
		st := sn.Stamp
		if !sn.Exists() || st.URI != w.uri.String() || st.Orphaned() || st.Nonce != "" || sn.Intent != nil {
			return nil
		}
		c := mapping.ConflictCondition(lost.base, st.CID)
		conditions := s.mapper.Conditions(sn.Obj)
		if conditions == nil {
			return nil
		}
		if now := meta.FindStatusCondition(*conditions, c.Type); now != nil && now.Message == c.Message {
			return nil // the write's own ingest set the condition
		}
		after, err := s.translate.Declaration(sn.Obj)
		if err != nil || bytes.Equal(before, after) {
			return err
		}
		obj := sn.Obj.DeepCopyObject()
		s.translate.SetCondition(obj, c)
		s.hub.step("lost.before-view")
		err = s.db.PutView(ctx, w.ref, sn.View, obj, st, objectdb.Guard{}, nil)
		if !errors.Is(err, objectdb.ErrMoved) {
			return err
		}
	}
	return nil // the object keeps changing, so the condition would be outdated
}

func sameUID(a, b runtime.Object) bool {
	x, errX := meta.Accessor(a)
	y, errY := meta.Accessor(b)
	return errX == nil && errY == nil && x.GetUID() == y.GetUID()
}
