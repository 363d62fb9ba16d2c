package repostore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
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
	shown, invalid := map[atproto.Key]string{}, map[atproto.Key]bool{}
	for _, s := range stores {
		if err := s.db.ShownViews(ctx, m.Workspace, m.Repo.DID(), shown, invalid); err != nil {
			return err
		}
	}
	m.big.Store(len(shown) > smallRepo)
	m.hub.step("compare.before-listing")
	held, exported, err := m.records(ctx, stores, len(shown))
	if err != nil {
		return err
	}
	if err := m.reclassify(ctx, shown, invalid, held); err != nil {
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
func (m *mount) different(ctx context.Context, stores []*Store, shown map[atproto.Key]string, held map[atproto.Key]atproto.Record, state resyncState) ([]atproto.Key, error) {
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
		cid, ok := shown[key]
		if !ok && claimed[key] && !detached[key] {
			free-- // The record had an object before, so it always gets it back.
		}
		switch {
		case ok && cid == rec.CID, !ok && detached[key]:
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
	for key, cid := range shown {
		if _, ok := held[key]; !ok && cid != "" {
			todo = append(todo, key)
		}
	}
	for key := range waiting {
		if _, ok := held[key]; !ok && shown[key] == "" {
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
	g.SetLimit(parallel)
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

// smallRepo is the size up to which a repository counts as small, measured in views. For a small
// repository, listing the records is cheaper than an export.
const smallRepo = 300

// errMany stops the listing of records when there are many more records than views. In that case an
// export is cheaper, because views can be built from the export without a request for each record.
var errMany = errors.New("many records have no view")

// The "records" method reads the repository's records. It reads only the kinds that this server
// stores, and ignores other data such as the account's posts. It normally uses a verified export,
// and also returns the export's commit. It lists the records instead if there are few of them, or
// if the export fails with ErrIncomplete. The argument "expected" is the number of the repository's
// views.
func (m *mount) records(ctx context.Context, stores []*Store, expected int) (map[atproto.Key]atproto.Record, atproto.Commit, error) {
	if expected <= smallRepo {
		limit := math.MaxInt // Only few records of a non-default repository get a view.
		switch {
		case m.progress.KnownRev() == "":
			limit = expected + rebuildMin - 1
		case m.Default:
			limit = expected + smallRepo
		}
		held, err := m.listed(ctx, stores, limit)
		if !errors.Is(err, errMany) {
			return held, atproto.Commit{}, err
		}
	}
	collections := make([]string, 0, len(stores))
	for _, s := range stores {
		collections = append(collections, s.mapper.Collection())
	}
	held, commit, err := m.Repo.Export(ctx, collections)
	switch {
	case err == nil:
		return held, commit, nil
	case errors.Is(err, atproto.ErrIncomplete):
		held, err = m.listed(ctx, stores, math.MaxInt)
		return held, atproto.Commit{}, err
	default:
		m.noteResponse("", err)
		return nil, atproto.Commit{}, err
	}
}

// The "listed" method lists records at the PDS and returns them. It lists only the kinds of the
// given stores. It returns errMany if the number of records exceeds the limit.
func (m *mount) listed(ctx context.Context, stores []*Store, limit int) (map[atproto.Key]atproto.Record, error) {
	held := map[atproto.Key]atproto.Record{}
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	for _, s := range stores {
		g.Go(func() error {
			return m.listing(ctx, s.mapper.Collection(), func(key atproto.Key, rec atproto.Record) error {
				mu.Lock()
				defer mu.Unlock()
				held[key] = rec
				if len(held) > limit {
					return errMany
				}
				return nil
			})
		})
	}
	err := g.Wait()
	if err != nil && !errors.Is(err, errMany) {
		m.noteResponse("", err)
	}
	return held, err
}

// The "listing" method calls the given function for each record of an atproto collection, and stops
// at the first error. A PDS may return a cursor even with the last page. The list therefore ends at
// a page that is empty or has no cursor.
func (m *mount) listing(ctx context.Context, collection string, add func(atproto.Key, atproto.Record) error) error {
	const limit = 100
	for cursor := ""; ; {
		page, next, err := m.Repo.ListRecords(ctx, collection, cursor, limit)
		if err != nil {
			return err
		}
		for _, r := range page {
			if err := add(atproto.Key{Collection: collection, RKey: r.RKey}, r.Record); err != nil {
				return err
			}
		}
		if next == "" || len(page) == 0 {
			return nil
		}
		cursor = next
	}
}
