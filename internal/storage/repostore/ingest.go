package repostore

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// ingestOptions configures one ingest.
type ingestOptions struct {
	// reach is the rev that the view must reach. If the view is already at that rev, the ingest
	// does not call the PDS. That is the case when this server receives the event for one of its
	// own writes.
	reach string
	// origin describes how the change at the rev "reach" was found.
	origin backlog.Origin
	// If wait is true, the ingest waits for a write in flight instead of failing with ErrBusy.
	wait bool
	// object, if set, is the object whose open intent should be settled.
	object *objectdb.Ref
	// lost, if set, is a write that was rejected because an external edit changed the record first.
	lost *lostWrite
	// caughtUp is true if the ingest need not expect an event for the change, for example during a
	// resync. Such an ingest never runs the barrier, because the barrier may be waiting for this
	// ingest.
	caughtUp bool
}

// errUnannounced means that only an event can distinguish a change from a rollback, and that this event
// may still arrive.
var errUnannounced = errors.New("no event has announced the change yet")

// errInFlight means that a write to this record is in flight and the view still matches the record.
var errInFlight = errors.New("nothing to ingest yet")

// ingest updates the view of one record to match the record. It is idempotent and may run on any
// replica at any time. It must read the fence, the view and the intent before it reads the record
// (invariants I4 and I5 in doc.go).
func (s *Store) ingest(ctx context.Context, m *mount, key atproto.Key, o ingestOptions) (err error) {
	ctx, span := m.recordSpan(ctx, "ingest", key)
	defer func() { span.End(kindOf(err)) }()
	uri := objectdb.URIOf(m.Repo.DID(), key)
	if err := m.awaitAllowance(ctx); err != nil {
		return err
	}
	var proved *proof
	for i, moved := 0, 0; moved < attempts; i++ {
		err := s.ingestOnce(ctx, m, uri, o, &proved)
		switch {
		case err == nil, errors.Is(err, errInFlight):
			return nil
		case errors.Is(err, objectdb.ErrMoved):
			moved++
		case errors.Is(err, errUnannounced):
			if err := m.barrier(ctx); err != nil {
				return err
			}
			o.caughtUp = true
		case errors.Is(err, ErrBusy) && o.wait: // bounded by ctx and the intent's deadline
		default:
			return err
		}
		s.hub.step("ingest.retry")
		if err := s.pause(ctx, min(i, 10)); err != nil {
			return err
		}
	}
	return fmt.Errorf("ingest of %s: all %d attempts conflicted with concurrent changes: %w", uri, attempts, ErrBusy)
}

func (s *Store) ingestOnce(ctx context.Context, m *mount, uri objectdb.URI, o ingestOptions, proved **proof) error {
	if m.Access == AccessNone {
		return s.settleWithoutAccess(ctx, m, uri, o)
	}
	s.hub.step("ingest.before-look")
	ref, sn, err := s.readForIngest(ctx, m, uri, o.object)
	if err != nil {
		return err
	}
	settling := sn.Writes(uri)
	if sn.Exists() && sn.Stamp.URI != uri.String() && !settling {
		return s.ingestElsewhere(ctx, m, uri, ref, sn)
	}
	if o.reach != "" && sn.Exists() && sn.Stamp.Rev >= o.reach {
		return nil
	}
	s.hub.step("ingest.before-record")
	if p := *proved; p.holds(sn) {
		sn.Head = p.before.Head
		s.hub.step("ingest.before-write")
		return s.syncView(ctx, m, ref, uri, sn, p.rec, p.rev, o)
	}
	rec, commit, err := m.Repo.ProveRecord(ctx, uri.Key)
	m.noteResponse(commit.Rev, err)
	if err != nil {
		return fmt.Errorf("read %s: %w", uri, err)
	}
	*proved = &proof{sn, rec, commit.Rev}
	if seen := max(sn.Stamp.Rev, sn.Deleted); commit.Rev < seen { // sn was read before the record
		m.noteRollback(ctx, seen)
	}
	if sn.Exists() && commit.Rev < sn.Stamp.Rev {
		return s.handleOlderRecord(ctx, m, ref, uri, sn, *proved)
	}
	if settling {
		s.hub.step("ingest.before-settle")
		return s.settle(ctx, ref, uri, sn, rec, commit.Rev, o)
	}
	if sn.Exists() && sn.Stamp.Rev >= commit.Rev && (sn.Stamp.Reflects(cidIn(rec)) || sn.Stamp.Orphaned()) { // After a rollback, the CID can differ although the rev has not advanced.
		return nil
	}
	s.hub.step("ingest.before-write")
	return s.syncView(ctx, m, ref, uri, sn, rec, commit.Rev, o)
}

// ingestElsewhere handles a record whose name already belongs to another object. That object has a
// different record, or no record.
func (s *Store) ingestElsewhere(ctx context.Context, m *mount, uri objectdb.URI, ref objectdb.Ref, sn objectdb.Snapshot) error {
	if sn.Identity != nil {
		return objectdb.ErrMoved // bound under another name since the first read
	}
	rec, commit, err := m.Repo.ProveRecord(ctx, uri.Key)
	m.noteResponse(commit.Rev, err)
	if err != nil {
		return fmt.Errorf("read %s: %w", uri, err)
	}
	if rec == nil {
		m.undefer(uri.Key, uri.String())
		return s.forgetDetached(ctx, m.Workspace, uri)
	}
	detached, err := s.db.IsDetached(ctx, m.Workspace, uri)
	if err != nil {
		return err
	}
	if !detached && m.servesAll(uri.Collection) && !s.translate.IsIndex(uri.RKey, rec) {
		m.conflict(uri.Key, uri.String(), ref.Name)
	}
	return nil
}

// syncView makes the view match the record. No intent may be open.
func (s *Store) syncView(ctx context.Context, m *mount, ref objectdb.Ref, uri objectdb.URI, sn objectdb.Snapshot, rec *atproto.Record, rev string, o ingestOptions) error {
	if rec == nil && !hasFinalizers(sn) && !sn.Stamp.Held {
		m.allowance.release(uri.Key)
	}
	g := sn.GuardFor(uri)
	switch reason, err := s.holdReason(ctx, m, sn, rec, rev, o); {
	case err != nil:
		return err
	case reason != "":
		return s.hold(ctx, ref, sn, rec, rev, reason, g)
	case rec == nil && !sn.Exists():
		if err := s.stillAbsent(ctx, ref, uri, sn, rev, o); err != nil {
			return err
		}
		m.undefer(uri.Key, uri.String())
		return s.forgetDetached(ctx, ref.Workspace, uri)
	case rec == nil && sn.Stamp.Missing():
		m.undefer(uri.Key, uri.String())
		return nil
	case rec == nil:
		return s.deletedElsewhere(ctx, ref, sn, rev, g)
	case s.translate.IsIndex(uri.RKey, rec) && !hasFinalizers(sn):
		return s.hideIndex(ctx, m, ref, uri, sn, rev)
	case !sn.Exists():
		g.Also = s.db.Creation(ref.Workspace, uri, sn, rev)
		return s.createFromRecord(ctx, m, ref, uri, sn, rec, rev, g)
	case sn.Stamp.Orphaned():
		m.deferKey(uri.Key) // recreated externally; served after the old object is deleted
		return nil
	case sn.Stamp.Reflects(rec.CID):
		return s.sameAgain(ctx, ref, uri, sn, rev, o)
	}
	return s.editedElsewhere(ctx, ref, sn, rec, rev, g, o)
}

// sameAgain handles a record that has the same content as the view, but a later rev. The record may
// have had other content in between, and a slow ingest may have read that content. sameAgain raises
// the watermark, so that such an ingest cannot write the outdated content to the view.
func (s *Store) sameAgain(ctx context.Context, ref objectdb.Ref, uri objectdb.URI, sn objectdb.Snapshot, rev string, o ingestOptions) error {
	if o.reach <= max(sn.Stamp.Rev, sn.Watermark) {
		return nil
	}
	return s.db.RaiseWatermarkForView(ctx, ref, uri.DID, sn, rev)
}

// stillAbsent handles a record that was created and deleted without ever getting an object. A slow
// ingest may have read the record before the deletion. That ingest must not create an object.
// stillAbsent raises the watermark to stop the ingest, unless the fence already stops it.
func (s *Store) stillAbsent(ctx context.Context, ref objectdb.Ref, uri objectdb.URI, sn objectdb.Snapshot, rev string, o ingestOptions) error {
	if o.reach <= max(sn.Deleted, sn.Watermark) {
		return nil
	}
	return s.db.RaiseWatermarkForView(ctx, ref, uri.DID, sn, rev)
}

// deletedElsewhere handles an externally deleted record. An object without finalizers is deleted. An object
// with finalizers starts terminating, with its declaration frozen.
func (s *Store) deletedElsewhere(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, rev string, g objectdb.Guard) error {
	accessor, err := meta.Accessor(sn.Obj)
	if err != nil {
		return err
	}
	if len(accessor.GetFinalizers()) == 0 {
		return s.db.DeleteView(ctx, ref, sn.View, rev, g, nil)
	}
	if accessor.GetDeletionTimestamp() == nil {
		now := metav1.NewTime(s.hub.clock.Now())
		accessor.SetDeletionTimestamp(&now)
		var grace int64
		accessor.SetDeletionGracePeriodSeconds(&grace)
		s.translate.BumpGeneration(accessor)
	}
	st := sn.Stamp.Next("")
	st.CID, st.Rev, st.Held, st.HoldReason = "", rev, false, ""
	if err := s.translate.SetRecordStatus(sn.Obj, st, mapping.Pulled); err != nil {
		return err
	}
	s.translate.TraceEdit(sn.View, sn.Obj, st, nil)
	return s.db.PutView(ctx, ref, sn.View, sn.Obj, st, g, nil)
}

// editedElsewhere copies an externally edited record's declaration to the object and keeps the other
// fields.
func (s *Store) editedElsewhere(ctx context.Context, ref objectdb.Ref, sn objectdb.Snapshot, rec *atproto.Record, rev string, g objectdb.Guard, o ingestOptions) error {
	m, _, _ := s.mountFor(ref.Workspace, sn.Stamp.URI) // The functions below accept a nil mount.
	obj, st, err := s.withinAllowance(m, rec, func(rec *atproto.Record) (runtime.Object, objectdb.Stamp, error) {
		obj, st, err := s.edited(sn, rec, rev, o)
		if err == nil {
			err = s.followStatus(m, obj, sn.Stamp, &st, rec)
		}
		return obj, st, err
	})
	if err != nil {
		return err
	}
	return s.db.PutView(ctx, ref, sn.View, obj, st, g, nil)
}

// edited applies the record at rev to the snapshot, and returns the updated object and stamp.
func (s *Store) edited(sn objectdb.Snapshot, rec *atproto.Record, rev string, o ingestOptions) (runtime.Object, objectdb.Stamp, error) {
	before, err := s.translate.Declaration(sn.Obj)
	if err != nil {
		return nil, objectdb.Stamp{}, err
	}
	obj, st := sn.Obj.DeepCopyObject(), sn.Stamp.Next("")
	if err := s.translate.Pull(obj, &st, rec, rev); err != nil {
		return nil, objectdb.Stamp{}, err
	}
	if sn.Stamp.Invalid != "" && st.Invalid == "" {
		sight := s.sight(rec.Value, nil)
		sight.Late = true
		s.mapper.FirstSight(obj, sight)
	}
	after, err := s.translate.Declaration(obj)
	if err != nil {
		return nil, objectdb.Stamp{}, err
	}
	accessor, err := meta.Accessor(obj)
	if err != nil {
		return nil, objectdb.Stamp{}, err
	}
	changed := !bytes.Equal(before, after)
	if changed {
		st.Edit = rec.CID
		s.translate.BumpGeneration(accessor)
		s.mapper.SetRecordStatus(obj, s.mapper.RecordStatus(obj)) // It names the generation.
	}
	if o.lost != nil && changed {
		s.translate.SetCondition(obj, mapping.ConflictCondition(o.lost.base, rec.CID))
	}
	s.translate.TraceEdit(sn.View, obj, st, rec)
	err = s.countOverwrite(sn, obj, changed, &st)
	return obj, st, err
}

// forgetDetached removes the detached marker of a deleted record.
func (s *Store) forgetDetached(ctx context.Context, ws string, uri objectdb.URI) error {
	detached, err := s.db.IsDetached(ctx, ws, uri)
	if err != nil || !detached {
		return err
	}
	return s.db.Attach(ctx, ws, uri)
}

// proof holds the verified state of a record, as an ingest has read it from the PDS. It also holds
// the etcd snapshot that the ingest took before calling the PDS.
type proof struct {
	before objectdb.Snapshot
	rec    *atproto.Record
	rev    string
}

// holds reports whether the proof is still usable for the later snapshot sn. If so, an ingest can
// retry without calling the PDS again. An object's status may change faster than the PDS responds.
// If every retry called the PDS, such an object would never catch up with its record.
//
// The proof is usable if it is newer than the view and only the private part has changed.
// Specifically:
//   - The view exists and reflects the same record state as before.
//   - No intent is open.
//   - The watermark is unchanged.
func (p *proof) holds(sn objectdb.Snapshot) bool {
	return p != nil && p.before.Exists() && sn.Exists() && p.before.Intent == nil && sn.Intent == nil &&
		p.before.Stamp.URI == sn.Stamp.URI && p.before.Stamp.CID == sn.Stamp.CID && p.before.Stamp.Rev == sn.Stamp.Rev &&
		p.before.WatermarkRevision == sn.WatermarkRevision && sn.Stamp.Rev < p.rev
}
