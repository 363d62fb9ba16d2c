package repostore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// resync compares the whole repository with its views. If another resync is running, this one waits
// for it to finish. It then does nothing if the views have already reached rev.
func (m *mount) resync(ctx context.Context, rev string) error {
	if err := m.syncing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer m.syncing.Release(1)
	if m.progress.Reached(rev) {
		return nil
	}
	_, g := m.progress.Tasks()
	if err := m.resyncLocked(ctx, g, rev, true); err != nil {
		return err
	}
	if !m.progress.Reached(rev) {
		return fmt.Errorf("%w: it exported a state that is older than rev %s", atproto.ErrUnavailable, rev)
	}
	return nil
}

// closeGap runs a resync after events were missed. A record with a write in flight is requeued, so
// that it does not delay the rest of the repository.
func (m *mount) closeGap(ctx context.Context, g backlog.Gap) error {
	if err := m.syncing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer m.syncing.Release(1)
	head, err := m.latest(ctx)
	if errors.Is(err, ErrRolledBack) {
		err = cmp.Or(m.holdAll(ctx, head.Rev), err)
		m.noteResponse("", err)
	}
	if err != nil {
		return err
	}
	if known := m.progress.KnownRev(); known == head.Rev && !g.Lost {
		m.progress.Resynced(known, g, nil) // The views are at the head, so no commit was missed.
		return nil
	}
	return m.resyncLocked(ctx, g, head.Rev, false)
}

// resyncLocked ingests every record that differs from its view. It reads the views before the
// records (invariants I4 and I5 in doc.go).
//
// The argument head is the repository's latest rev. When the resync ends, the views are declared up
// to date as of head. The caller must therefore read head before the call. A list of records is not
// a snapshot, but it is accurate for every record that has not changed since head.
//
// resyncLocked raises the watermark to head before it reads the views. No view can then go back to
// an older state after it has been read.
//
// If wait is true, resyncLocked returns when all records are ingested. Otherwise it requeues the
// records that have a write in flight.
func (m *mount) resyncLocked(ctx context.Context, g backlog.Gap, head string, wait bool) (err error) {
	if !g.Open() {
		metrics.Resync(metrics.ConsistentRead)
	} else {
		metrics.Resync(g.Reason)
	}
	ctx, span := m.recordSpan(ctx, "compare", atproto.Key{})
	defer func() { span.End(kindOf(err)) }()
	if err := m.hub.db.RaiseWatermark(ctx, m.Workspace, m.Repo.DID(), head); err != nil {
		return err
	}
	rollback := m.rolledBackFrom.Load()
	if err := m.prepareSafeguards(ctx, g); err != nil {
		return err
	}
	stores := m.hub.allStores()
	state := m.beginResync(stores)
	defer func() { m.endResync(state, err == nil) }()
	m.hub.step("compare.before-views")
	begin := m.hub.clock.Now()
	before, err := m.hub.db.Revision(ctx)
	if err != nil {
		return err
	}
	shown, err := m.shown(ctx, stores)
	if err != nil {
		return err
	}
	m.allowance.recount(shown, m.followed())
	m.big.Store(len(shown) > smallRepo)
	m.hub.step("compare.before-listing")
	held, exported, err := m.records(ctx, stores, shown)
	if err != nil {
		return err
	}
	if err := m.reclassify(ctx, shown, held); err != nil {
		return err
	}
	todo, err := m.different(ctx, stores, shown, held, state)
	if err != nil {
		return err
	}
	if exported.Rev != "" && rollback == nil {
		if todo, err = m.rebuild(ctx, todo, held, exported.Rev); err != nil {
			return err
		}
	}
	busy, err := m.ingestAll(ctx, todo, wait)
	if err != nil {
		return err
	}
	if m.progress.KnownRev() == "" {
		for _, s := range stores {
			if err := s.db.ForgetIdentities(ctx, m.Workspace, m.Repo.DID(), held, before); err != nil {
				return err
			}
		}
	}
	reached := head
	if exported.Rev != "" {
		reached = min(head, exported.Rev) // An export can be older than the head.
	}
	klog.FromContext(ctx).V(2).Info("Finished a full resync of the repository", "atprotorepo", klog.KRef(m.Workspace, m.Name),
		"records", len(held), "rev", reached, "took", m.hub.clock.Since(begin).Round(time.Millisecond))
	if len(busy) == 0 {
		m.endRollback(rollback, reached)
	}
	m.progress.Resynced(reached, g, busy)
	m.noteResponse(head, nil)
	return nil
}

// The "different" method returns the records that must be ingested because they differ from their
// views.
//
// Each ingest costs a PDS request, and a repository may have many records that would get no object.
// The method therefore filters the records that have no view. It keeps such a record only if the
// record is bound to an object, or if there is capacity for a new object. If the workspace has no
// quota, every record of its default repository gets an object, so those records are not filtered.
func (m *mount) different(ctx context.Context, stores []*Store, shown shownViews, held heldRecords, state resyncState) ([]atproto.Key, error) {
	capacity, err := m.hub.free(ctx, m.Workspace)
	if err != nil {
		return nil, err
	}
	free, all := capacity.Records(), m.Default && !capacity.Limited
	claimed, detached, err := m.bindings(ctx, stores, all)
	if err != nil {
		return nil, err
	}
	var todo []atproto.Key
	waiting := m.deferredKeys()
	unbound := map[string][]atproto.Key{}
	for key, rec := range held {
		view, ok := shown[key]
		if !ok && claimed[key] && !detached[key] {
			free-- // The record had an object before, so it always gets it back.
		}
		switch {
		case ok && view.CID == rec.CID, !ok && detached[key]:
		case ok, all, claimed[key]:
			todo = append(todo, key)
		case waiting[key]: // The record waits for its name, not for capacity.
		default:
			unbound[key.Collection] = append(unbound[key.Collection], key)
		}
	}
	for nsid, b := range state.overLimit {
		slices.SortFunc(unbound[nsid], backlog.ByRKey)
		keys, err := m.fill(ctx, nsid, state.collected[nsid], b, unbound[nsid], max(0, free))
		if err != nil {
			return nil, err
		}
		free -= len(keys)
		todo = append(todo, keys...)
	}
	for key := range detached {
		if _, ok := held[key]; !ok {
			todo = append(todo, key) // The record was deleted, so its detached marker must be removed.
		}
	}
	for key, view := range shown {
		if _, ok := held[key]; !ok && view.CID != "" {
			todo = append(todo, key)
		}
	}
	for key := range waiting {
		if _, ok := held[key]; !ok && shown[key].CID == "" {
			todo = append(todo, key) // The deferred record was deleted.
		}
	}
	return todo, nil
}

// bindings returns two sets: the records that are bound to an object, and the detached records.
// Pass true as the last argument if every record gets an object anyway. In that case the first set
// is not needed, and is left empty.
func (m *mount) bindings(ctx context.Context, stores []*Store, all bool) (claimed, detached map[atproto.Key]bool, err error) {
	claimed, detached = map[atproto.Key]bool{}, map[atproto.Key]bool{}
	for _, s := range stores {
		if !all {
			if err := s.claims(ctx, m, claimed); err != nil {
				return nil, nil, err
			}
		}
		if err := s.db.DetachedOf(ctx, m.Workspace, m.Repo.DID(), detached); err != nil {
			return nil, nil, err
		}
	}
	return claimed, detached, nil
}

// claims finds the records that are bound to an object, and adds them to the given set.
func (s *Store) claims(ctx context.Context, m *mount, into map[atproto.Key]bool) error {
	ids, err := s.db.Identities(ctx, m.Workspace, m.Repo.DID())
	if err != nil {
		return err
	}
	for rkey := range ids {
		into[atproto.Key{Collection: s.mapper.Collection(), RKey: rkey}] = true
	}
	return nil
}

// ingestAll ingests records concurrently. If wait is false, it skips the records that have a write
// in flight, and returns their keys.
func (m *mount) ingestAll(ctx context.Context, keys []atproto.Key, wait bool) (busy []atproto.Key, err error) {
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(m.allowance.atOnce(parallel))
	for _, key := range keys {
		g.Go(func() error {
			err := m.hub.storeFor(key.Collection).ingest(ctx, m, key, ingestOptions{wait: wait, caughtUp: true})
			if errors.Is(err, ErrBusy) && !wait {
				mu.Lock()
				defer mu.Unlock()
				busy = append(busy, key)
				return nil
			}
			return err
		})
	}
	err = g.Wait()
	return busy, err
}
