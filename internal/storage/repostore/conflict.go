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

// giveUp drops the intent after a putRecord call that wrote nothing. The results done and err
// report the outcome of the write.
//
// The result held is false if another caller had already settled the intent. In that case, the
// write may have taken effect anyway. If another writer stored an identical record, settling the
// intent has persisted this write's private part.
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

// lostSwap handles a putRecord call that failed because the record no longer matches the view. It
// ingests the record. Another caller may already have used the intent to complete this write. That
// is called rolling the write forward.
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

// afterLostSwap continues a write after the write's intent was removed. The argument held is true
// if this write removed the intent, and false if another caller removed it.
func (s *Store) afterLostSwap(ctx context.Context, w publicWrite, it *objectdb.Intent, held bool, out runtime.Object) (outcome, error) {
	o := ingestOptions{wait: true}
	if w.op == objectdb.OpUpdate && held && !w.publishes() {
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
	// The compare-and-swap failed, so the record comes from another writer. Another caller may
	// nevertheless have rolled a create request forward. The new object has then adopted the other
	// writer's record, so the request must not be reported as successful.
	if held || w.op != objectdb.OpCreate {
		if ok, err := s.ownsView(ctx, w.ref, it, out); ok || err != nil {
			return finished, err
		}
	}
	if !held {
		// Another caller removed the intent, and the view does not have this write's nonce. There
		// are two explanations:
		//   - The intent was dropped.
		//   - Another writer stored an identical record, so the intent was rolled forward. A later
		//     write then replaced the view.
		//
		// Do not report a conflict, because in the second case this write's private part was
		// persisted.
		return finished, fmt.Errorf("%s %q: %w", s.db.Resource.Resource, w.ref.Name, ErrOvertaken)
	}
	return again, nil
}

// ownsView reports whether this write produced the current view or an earlier version of the view.
// If so, it decodes the view into the argument out. It recognizes the write by its nonce (invariant
// I3 in doc.go).
func (s *Store) ownsView(ctx context.Context, ref objectdb.Ref, it *objectdb.Intent, out runtime.Object) (bool, error) {
	sn, err := s.db.Read(ctx, ref)
	if err != nil || !sn.Exists() || !sn.Stamp.HasNonce(it.Nonce) {
		return false, err
	}
	return true, s.db.DecodeInto(sn.Data, sn.Revision, out)
}

// overtaken handles a write whose record was committed but whose intent no longer exists. Another
// caller has either rolled the intent forward, or dropped it as expired.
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

// After a putRecord call commits, the new state is written to the view with the rev of that commit.
// Before the view is written, someone may revert the record, so that the record matches the old
// view again. A resync ignores intents, so a full resync on another replica may then declare the
// old view up to date. The watermark is then newer than the commit, and the committed state must no
// longer be exposed (invariant I7 in doc.go).
//
// Every transaction that finishes such a write therefore checks the watermark. If the watermark is
// newer than the commit, the record is read again. The write then succeeds only if the record still
// has the written content.
//
// The transaction need not check the fence. While the intent is open, no other writer creates or
// deletes this view, and no other object can bind the record (invariant I2).

// putState is the state of a record after a put that is known to be committed.
type putState struct {
	cid               string // the record's CID at rev; empty if there is no record
	rev               string
	watermarkRevision int64
}

// putStateOf returns the current state of a record. The intent's putRecord call must have been
// committed at the given rev. The result is nil if another caller removed the intent, or if the
// view was lost.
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

// lostWrite is an API write that was rejected because an external edit changed the record first. When
// that edit is ingested, the rejected write is reported in the SyncConflict condition.
type lostWrite struct {
	// base is the resourceVersion that the write was based on.
	base string
}

// reportConflict sets the SyncConflict condition for a write that was rejected because of an
// external edit. Normally the writer ingests the edit itself, and that ingest sets the condition.
// However, once the intent is dropped, another caller can ingest the edit first. That caller has no
// information about the rejected write. A status may also have been published since then.
//
// reportConflict does nothing if the edit did not change the declaration. It also does nothing if a
// later API write has changed the record, because that write would have cleared the condition.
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
		if !sn.Exists() || st.URI != w.uri.String() || st.Orphaned() || st.Edit == "" {
			return nil
		}
		c := mapping.ConflictCondition(lost.base, st.Edit)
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
		if sn.Intent != nil {
			abandoned := func(sn objectdb.Snapshot) bool { return s.abandoned(w.ref, sn.Intent) }
			if abandoned(sn) {
				return nil // a later write may have changed the record
			}
			if err := s.pollIntent(ctx, w.mount, w.ref, w.uri, sn.Intent, abandoned); err != nil {
				return err
			}
			continue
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
