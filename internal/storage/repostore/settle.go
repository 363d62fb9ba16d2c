package repostore

import (
	"context"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// settle resolves an open intent. The caller must have read the record after it read the intent
// (invariant I4 in doc.go). If settle changes something, it returns ErrMoved, and the ingest must
// read again.
//
// An intent is live until it expires. While an intent is live, ambiguous cases are left to the
// intent's owner:
//   - If the record matches the intent's target, settle finishes the write ("rolls it forward").
//     The exception is a live intent to create a record, because another writer may have created
//     identical bytes.
//   - If the record matches the base of a live intent, there is normally nothing to ingest. This
//     rule does not apply if an event reports a later rev, or if the view was lost.
//   - In any other case, the ingest waits if the intent is live. An expired intent is dropped, and
//     the record is ingested.
//
// An external edit or a private write may have happened since the intent was created. The object in
// the intent is then discarded. This is safe because the intent's write was never acknowledged to
// its client. The declaration comes from the record instead, and the rest of the object comes from
// etcd. If the write created or deleted the record, the object's binding is still updated.
func (s *Store) settle(ctx context.Context, ref objectdb.Ref, uri objectdb.URI, sn objectdb.Snapshot, rec *atproto.Record, rev string, o ingestOptions) error {
	it := sn.Intent
	cid := cidIn(rec)
	live := !s.db.Expired(ref, it)
	isTarget, lost := cid == it.Target, !sn.Exists() && it.BaseRevision != 0
	s.hub.step("settle.before-write")
	var err error
	switch g := (objectdb.Guard{Intent: it, DID: uri.DID, Watermark: sn.WatermarkRevision}); {
	case live && isTarget && it.Op == objectdb.OpCreate:
		return ErrBusy
	case live && !isTarget && cid == it.Base && !lost && o.reach <= sn.Stamp.Rev:
		return errInFlight
	case live && !isTarget:
		return ErrBusy
	case isTarget && sn.Revision == it.BaseRevision:
		err = s.applyIntent(ctx, ref, sn.View, it, rev, g)
	case isTarget && it.Op != objectdb.OpDelete && sn.Exists() && sn.Stamp.URI != it.Stamp.URI:
		err = s.applyBinding(ctx, ref, sn.View, it, rec, rev, g)
	default:
		metrics.IntentSettled(false)
		if _, err := s.db.DropIntent(ctx, ref, it); err != nil {
			return err
		}
		return objectdb.ErrMoved
	}
	if err != nil {
		return err
	}
	metrics.IntentSettled(true)
	return objectdb.ErrMoved
}

// settleWithoutAccess runs instead of an ingest if a repository's access is None. It must not call
// the PDS, so it only drops an expired intent.
func (s *Store) settleWithoutAccess(ctx context.Context, m *mount, uri objectdb.URI, o ingestOptions) error {
	ref, sn, err := s.db.ReadByRecord(ctx, m.Workspace, uri, o.object)
	if err != nil || !sn.Writes(uri) {
		return err
	}
	if !s.db.Expired(ref, sn.Intent) {
		return ErrBusy
	}
	_, err = s.db.DropIntent(ctx, ref, sn.Intent)
	return err
}

// applyBinding applies the intent's binding to an object that has changed since the intent was taken.
func (s *Store) applyBinding(ctx context.Context, ref objectdb.Ref, v objectdb.View, it *objectdb.Intent, rec *atproto.Record, rev string, g objectdb.Guard) error {
	meant, err := s.db.Intended(ctx, ref, it)
	if err != nil {
		return err
	}
	obj := v.Obj.DeepCopyObject()
	s.mapper.SetBinding(obj, s.mapper.Binding(meant))
	accessor, err := meta.Accessor(obj)
	if err != nil {
		return err
	}
	s.translate.BumpGeneration(accessor) // The binding is part of the spec.
	if rec == nil {
		return s.writeView(ctx, ref, v, it, obj, rev, g, nil)
	}
	st := objectdb.Stamp{URI: it.URI}
	if err := s.translate.Pull(obj, &st, rec, rev); err != nil {
		return err
	}
	return s.db.PutView(ctx, ref, v, obj, st, g, nil)
}

// applyIntent rolls the intent forward into the view. rev is a revision at which the record matched the
// intent's target.
func (s *Store) applyIntent(ctx context.Context, ref objectdb.Ref, v objectdb.View, it *objectdb.Intent, rev string, g objectdb.Guard) error {
	if it.Op == objectdb.OpDelete {
		return s.db.DeleteView(ctx, ref, v, rev, g, nil)
	}
	obj, err := s.db.Intended(ctx, ref, it)
	if err != nil {
		return err
	}
	return s.writeView(ctx, ref, v, it, obj, rev, g, nil)
}

// sweeping calls sweep once per second until ctx is canceled.
func (h *Hub) sweeping(ctx context.Context) {
	ticker := h.clock.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
			h.sweep(ctx, h.wg.Go)
		}
	}
}

// expiredIntent identifies an intent that the sweep must settle.
type expiredIntent struct {
	store *Store
	ref   objectdb.Ref
	uri   string
}

// sweep settles expired intents. It runs on every replica, which is safe because settling is
// idempotent. It passes the work for each workspace to the function "start".
func (h *Hub) sweep(ctx context.Context, start func(func())) {
	if h.mountsLoaded() != nil {
		return
	}
	expired, open := map[string][]expiredIntent{}, map[string]bool{}
	over := 0
	err := h.db.Each(ctx, h.db.Keys.Intents(), func(key string, value []byte, modRevision int64) error {
		open[key] = true
		it, err := objectdb.DecodeIntent(value, modRevision)
		if err != nil || !h.db.ExpiredAt(key, it) {
			return err
		}
		over++
		objectKey := strings.TrimPrefix(key, strings.TrimSuffix(h.db.Keys.Intents(), "/"))
		for _, s := range h.allStores() {
			if strings.HasPrefix(objectKey, strings.TrimSuffix(s.db.ResourcePrefix, "/")+"/") {
				ref := objectdb.ParseRef(s.db.ResourcePrefix, objectKey)
				expired[ref.Workspace] = append(expired[ref.Workspace], expiredIntent{s, ref, it.URI})
			}
		}
		return nil
	})
	if err != nil {
		if ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "Failed to read open intents")
		}
		return
	}
	h.db.KeepIntents(open)
	h.intents.live.Store(int64(len(open) - over))
	h.intents.expired.Store(int64(over))
	// Settle each workspace separately, so that an unresponsive PDS does not block the others. At most one
	// round per workspace runs at a time.
	for ws, intents := range expired {
		if _, running := h.rounds.LoadOrStore(ws, true); running {
			continue
		}
		start(func() {
			defer h.rounds.Delete(ws)
			h.settleAll(ctx, intents)
		})
	}
}

func (h *Hub) settleAll(ctx context.Context, intents []expiredIntent) {
	var group errgroup.Group
	group.SetLimit(parallel)
	for _, o := range intents {
		group.Go(func() error {
			m, uri, err := o.store.mountFor(o.ref.Workspace, o.uri)
			if err == nil && m.settlingFailed.Load() {
				err = m.knownOutage() // The mount retests the PDS with a backoff.
			}
			if err == nil {
				err = o.store.ingest(ctx, m, uri.Key, ingestOptions{object: &o.ref})
				m.settlingFailed.Store(outageIn(err) != nil)
			}
			if err != nil && ctx.Err() == nil {
				klog.FromContext(ctx).V(2).Info("Failed to settle an expired intent, retrying", "object", klog.KRef(o.ref.Workspace, o.ref.Name), "uri", o.uri, "err", err)
			}
			return nil
		})
	}
	_ = group.Wait() // the goroutines always return nil
}
