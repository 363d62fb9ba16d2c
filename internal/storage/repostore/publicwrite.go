package repostore

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/writequeue"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// publicWrite is a write that changes a record. It starts from a view, takes the intent, puts the record,
// and writes the new view. conflict.go handles races with other writers.
type publicWrite struct {
	op        objectdb.Operation
	ref       objectdb.Ref
	mount     *mount
	uri       objectdb.URI
	base      objectdb.View  // the view that the write is based on
	obj       runtime.Object // the new object
	direction mapping.Direction
	final     bool // the write publishes the last status before the record is detached
	// If unswapped is not nil, it is set when the PDS accepts the write without returning a commit.
	unswapped *bool
}

// publishes reports whether the write comes from the publisher. Such a write does not change the
// private part, so no private change can be lost.
func (w *publicWrite) publishes() bool { return w.direction == mapping.InSync }

// outcome is the result of one write attempt.
type outcome int

const (
	finished outcome = iota // succeeded, or failed permanently
	again                   // lost a race; retry on the current object
	repair                  // the put is committed but the private part was lost; reapply it
)

// The "try" method makes one attempt at a public write. It creates the intent, puts the record and
// writes the view. This order enforces invariant I1 in doc.go.
func (s *Store) try(ctx context.Context, w publicWrite, out runtime.Object) (outcome, error) {
	if err := s.refuseIndex(ctx, w.mount, w.uri); err != nil {
		return finished, err
	}
	ctx, release := s.hub.withTicket(ctx, writequeue.Status) // users' writes already have a ticket
	defer release()
	if err := w.mount.awaitTurn(ctx, w.uri.Key, s.priority(w)); err != nil {
		return finished, err
	}
	it, record, err := s.prepare(ctx, w)
	if err != nil {
		return finished, err
	}
	s.hub.step(string(w.op) + ".before-intent")
	var ok bool
	if w.op == objectdb.OpCreate {
		ok, err = s.hub.binding(ctx, w.mount, func(notClosing clientv3.Cmp) (bool, error) {
			return s.takeCreationIntent(ctx, w, it, notClosing)
		})
	} else {
		ok, err = s.db.TakeIntent(ctx, w.ref, it)
	}
	if err != nil {
		return finished, err
	}
	if !ok {
		return again, nil
	}
	// Ignore the client's cancellation from here on, so that a disconnect does not leave an unknown outcome.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.hub.putTimeout)
	defer cancel()
	s.hub.step(string(w.op) + ".before-put")
	res, err := s.put(ctx, w, record, it.Base)
	w.mount.noteResponse("", writeReached(err))
	switch {
	case errors.Is(err, atproto.ErrInvalidSwap):
		return s.lostSwap(ctx, w, it, out)
	case errors.Is(err, atproto.ErrUnknownOutcome) && !w.publishes():
		s.db.Disown(ctx, w.ref, it) // the intent remains for the next caller to settle
		return finished, fmt.Errorf("put %s: %w", w.uri, err)
	case err != nil:
		// Either the putRecord call was definitely not applied, or it only published a status. In
		// the second case an unknown outcome is harmless, because no change to the private part can
		// be lost.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.hub.putTimeout)
		defer cancel()
		if done, held, derr := s.giveUp(ctx, w, it, out); !held || derr != nil {
			return done, derr
		}
		return finished, fmt.Errorf("put %s: %w", w.uri, err)
	}
	if res.CID != it.Target {
		// The PDS stored different bytes than it received. The stored bytes do not match the
		// intent, so ingest the record as an external edit.
		if done, held, err := s.giveUp(ctx, w, it, out); !held || err != nil {
			return done, err
		}
		return again, afterPut("put", w.uri, s.ingest(ctx, w.mount, w.uri.Key, ingestOptions{wait: true}))
	}
	rev, done, err := s.confirm(ctx, w, it, res, out)
	if rev == "" {
		return done, err
	}
	s.hub.step(string(w.op) + ".before-view")
	done, err = s.finish(ctx, w, it, rev, out)
	return done, afterPut("put", w.uri, err)
}

// takeCreationIntent takes the intent to create a record, unless an object with another name is bound
// to that record. The swap would not notice such an object if the record has just been deleted.
func (s *Store) takeCreationIntent(ctx context.Context, w publicWrite, it *objectdb.Intent, notClosing clientv3.Cmp) (bool, error) {
	ok, err := s.db.TakeIntent(ctx, w.ref, it, notClosing, s.db.Unidentified(w.ref.Workspace, w.uri))
	if ok || err != nil {
		return ok, err
	}
	_, sn, err := s.db.ReadByRecord(ctx, w.ref.Workspace, w.uri, &w.ref)
	if err != nil || sn.Exists() || sn.Identity == nil || sn.BoundElsewhere(w.ref) {
		return false, err
	}
	return s.db.TakeIntent(ctx, w.ref, it, notClosing) // The identity is that of this object's lost view.
}

// prepare builds the intent and the record for a public write. A nil record means that the record is
// deleted and the object is kept.
func (s *Store) prepare(ctx context.Context, w publicWrite) (*objectdb.Intent, map[string]any, error) {
	by := w.base.Stamp.Next(s.hub.nonce())
	st := objectdb.Stamp{Nonce: by.Nonce, Earlier: by.Earlier}
	if w.publishes() {
		st.Edit = by.Edit
	}
	var record map[string]any
	if s.mapper.Binding(w.obj).RepoName != "" {
		remainder, err := w.base.Remainder()
		if err != nil {
			return nil, nil, err
		}
		if record, err = s.mapper.Encode(w.obj, remainder); err != nil {
			return nil, nil, err
		}
		if err := preserveStatus(w, record, &st); err != nil {
			return nil, nil, err
		}
		if st.CID, err = recordcid.Of(record); err != nil {
			return nil, nil, fmt.Errorf("%w: %w", atproto.ErrInvalidRecord, err)
		}
		if st.Status, err = mapping.StatusDigest(record); err != nil {
			return nil, nil, err
		}
		if st.Remainder, err = s.translate.RemainderAfter(w.base, w.obj); err != nil {
			return nil, nil, err
		}
		st.URI, st.Published = w.uri.String(), st.Status
		if st.Status == w.base.Stamp.Published { // a new status resets the count
			st.Overwritten = w.base.Stamp.Overwritten
		}
	}
	data, err := s.db.SealIntended(ctx, w.ref, w.obj)
	if err != nil {
		return nil, nil, err
	}
	return &objectdb.Intent{
		Op: w.op, Nonce: st.Nonce, URI: w.uri.String(), Base: w.base.Stamp.CID, Target: st.CID,
		BaseRevision: w.base.Revision, Object: data, Stamp: st, Direction: string(w.direction),
	}, record, nil
}

// put writes the record of a public write, or deletes it if record is nil.
func (s *Store) put(ctx context.Context, w publicWrite, record map[string]any, base string) (res atproto.PutResult, err error) {
	ctx, span := w.mount.recordSpan(ctx, "put", w.uri.Key)
	defer func() {
		span.End(kindOf(err))
		s.recordWritten(w.op, err)
	}()
	if record == nil {
		res.Commit, err = w.mount.writer(s.priority(w)).DeleteRecord(ctx, w.uri.Key, atproto.Swap{CID: base})
		return res, err
	}
	return w.mount.writer(s.priority(w)).PutRecord(ctx, w.uri.Key, record, atproto.Swap{CID: base})
}

// remove deletes a record.
func (s *Store) remove(ctx context.Context, m *mount, uri objectdb.URI, base string) (commit *atproto.Commit, err error) {
	ctx, span := m.recordSpan(ctx, "delete", uri.Key)
	defer func() {
		span.End(kindOf(err))
		s.recordWritten(objectdb.OpDelete, err)
	}()
	if err := s.refuseIndex(ctx, m, uri); err != nil {
		return nil, err
	}
	// Part of the PDS's rate limit is reserved for releasing guests. This deletion may use that
	// part, because the object's guests were already released before its finalizer was removed.
	return m.writer(reserve.Progress).DeleteRecord(ctx, uri.Key, atproto.Swap{CID: base})
}

// recordWritten updates the metrics with the result of a record write.
func (s *Store) recordWritten(op objectdb.Operation, err error) {
	resource := s.db.Resource.Resource
	switch {
	case err == nil:
		metrics.RecordWrite(resource, string(op), metrics.WriteCommitted)
	case errors.Is(err, atproto.ErrInvalidSwap):
		metrics.SwapConflict(resource, string(op))
	case errors.Is(err, atproto.ErrUnknownOutcome):
		metrics.RecordWrite(resource, string(op), metrics.WriteUnknown)
	default:
		metrics.RecordWrite(resource, string(op), metrics.WriteRefused)
	}
}

// confirm returns the rev at which a putRecord call took effect. If that rev is empty, the attempt
// is over, and its result is in the return values done and err.
//
// If the PDS returns no commit, the call wrote nothing, and the PDS did not check the
// compare-and-swap condition. If a client's write changes the record, this means that another writer
// stored the same content first, so the swap would have failed (invariant I8 in doc.go). Any other
// write succeeds if the record still has the intended content.
func (s *Store) confirm(ctx context.Context, w publicWrite, it *objectdb.Intent, res atproto.PutResult, out runtime.Object) (rev string, done outcome, err error) {
	if res.Commit != nil {
		return res.Commit.Rev, finished, nil
	}
	changes := it.Target != "" && it.Target != it.Base // Some PDSes return no commit for any deletion.
	if changes && w.unswapped != nil {
		*w.unswapped = true
	}
	if w.op == objectdb.OpCreate || changes && w.unswapped != nil {
		done, err := s.lostSwap(ctx, w, it, out)
		return "", done, err
	}
	s.hub.step("update.noop-put")
	rec, commit, err := w.mount.Repo.ProveRecord(ctx, w.uri.Key)
	if err != nil {
		s.db.Disown(ctx, w.ref, it)
		return "", finished, fmt.Errorf("put %s: %w: %w", w.uri, atproto.ErrUnknownOutcome, err)
	}
	if cidIn(rec) != it.Target {
		if done, held, err := s.giveUp(ctx, w, it, out); !held || err != nil {
			return "", done, err
		}
		return "", again, nil
	}
	return commit.Rev, finished, nil
}

// finish writes the view of a put that was committed at rev.
func (s *Store) finish(ctx context.Context, w publicWrite, it *objectdb.Intent, rev string, out runtime.Object) (outcome, error) {
	g := objectdb.Guard{Intent: it, DID: w.uri.DID, Watermark: it.Watermark}
	for { // repeats if a concurrent resync raised the watermark
		err := s.writeView(ctx, w.ref, w.base, it, w.obj, rev, g, out)
		if !errors.Is(err, objectdb.ErrMoved) {
			return finished, err
		}
		now, err := s.putStateOf(ctx, w.mount, w.ref, w.uri, it, rev)
		switch {
		case err != nil:
			s.db.Disown(ctx, w.ref, it)
			return finished, err
		case now == nil:
			return s.overtaken(ctx, w, it, out)
		case now.cid != it.Target:
			if done, held, err := s.giveUp(ctx, w, it, out); !held || err != nil {
				return done, err
			}
			return finished, errors.Join(fmt.Errorf("put %s: %w", w.uri, ErrOvertaken), s.ingest(ctx, w.mount, w.uri.Key, ingestOptions{wait: true}))
		}
		rev, g.Watermark = now.rev, now.watermarkRevision
	}
}

// writeView writes the view for a committed put and deletes its intent.
func (s *Store) writeView(ctx context.Context, ref objectdb.Ref, v objectdb.View, it *objectdb.Intent, obj runtime.Object, rev string, g objectdb.Guard, out runtime.Object) (err error) {
	ctx, span := s.db.ObjectSpan(ctx, "finalize", ref)
	defer func() { span.End(kindOf(err)) }()
	st := it.Stamp
	var extra []clientv3.Op
	if st.Bound() {
		st.Rev = rev
	} else if uri, ok := objectdb.ParseURI(it.URI); ok { // the record is gone
		extra = append(extra, s.db.BumpFence(ref.Workspace, uri.DID, rev))
	}
	if err := s.translate.SetRecordStatus(obj, st, mapping.Direction(it.Direction)); err != nil {
		return err
	}
	return s.db.PutView(ctx, ref, v, obj, st, g, out, extra...)
}

// writeReached returns err if the error means that the repository is inaccessible. It returns nil
// if the PDS accepted the write or merely rejected it.
func writeReached(err error) error {
	if errors.Is(err, atproto.ErrUnavailable) || errors.Is(err, atproto.ErrUnknownOutcome) ||
		errors.Is(err, atproto.ErrUnauthorized) || errors.Is(err, atproto.ErrRepoInactive) {
		return err
	}
	return nil
}
