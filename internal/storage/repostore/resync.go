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

// resync compares the whole repository unless the views have reached rev while it
// waited for its turn.
func (m *mount) resync(ctx context.Context, rev string) error {
	if err := m.syncing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer m.syncing.Release(1)
	if m.progress.Reached(rev) {
		return nil
	}
	_, g := m.progress.Tasks()
	if err := m.compareLocked(ctx, g, rev, true); err != nil {
		return err
	}
	if !m.progress.Reached(rev) {
		return fmt.Errorf("%w: it exported a state that is older than rev %s", atproto.ErrUnavailable, rev)
	}
	return nil
}

// compare closes a gap. A record that another write holds is left in line: the
// rest of the repository doesn't wait for it.
func (m *mount) compare(ctx context.Context, g backlog.Gap) error {
	if err := m.syncing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer m.syncing.Release(1)
	head, err := m.latest(ctx)
	if errors.Is(err, ErrRolledBack) {
		err = cmp.Or(m.holdAll(ctx, head.Rev), err)
		m.answered("", err)
	}
	if err != nil {
		return err
	}
	if known := m.progress.KnownRev(); known == head.Rev && !g.Lost {
		m.progress.Resynced(known, g, nil) // whatever was missed before the gap, nothing is later than the views
		return nil
	}
	return m.compareLocked(ctx, g, head.Rev, false)
}

// compareLocked finds every record whose view shows something else, and ingests
// it. The views are read before the records (I4, I5); head was read before both, for
// it is what the views have reached afterwards: a listing is no snapshot, but a
// record that did not change since is in it exactly as it is. The horizon rises to
// head first, so that no view becomes older than that once it was read here. With
// wait it returns when all are ingested; else those that a write in flight holds
// stay in line.
func (m *mount) compareLocked(ctx context.Context, g backlog.Gap, head string, wait bool) (err error) {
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
	comparison := m.beginComparison(stores)
	defer func() { m.endComparison(comparison, err == nil) }()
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
	todo, err := m.different(ctx, stores, shown, held, comparison)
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
		reached = min(head, exported.Rev) // an export may be of an older state
	}
	klog.FromContext(ctx).V(2).Info("Finished a full resync of the repository", "atprotorepo", klog.KRef(m.Workspace, m.Name),
		"records", len(held), "rev", reached, "took", m.hub.clock.Since(begin).Round(time.Millisecond))
	if len(busy) == 0 {
		m.endRollback(rollback, reached)
	}
	m.progress.Resynced(reached, g, busy)
	m.answered(head, nil)
	return nil
}

// different lists the records to be ingested: those whose view shows something
// else. Of a repository that is not the default, only records that an object has
// bound count, and those for which a collection has room; its others may be many,
// and each would cost a request. So it is with the default's where the workspace is
// bounded.
func (m *mount) different(ctx context.Context, stores []*Store, shown map[atproto.Key]string, held map[atproto.Key]atproto.Record, comparison resyncState) ([]atproto.Key, error) {
	room, err := m.hub.free(ctx, m.Workspace)
	if err != nil {
		return nil, err
	}
	free, all := room.Records(), m.Default && !room.Limited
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
			free-- // it had an object, and gets it again
		}
		switch {
		case ok && cid == rec.CID, !ok && detached[key]:
		case ok, all, claimed[key]:
			todo = append(todo, key)
		case waiting[key]: // for a name, not for room
		default:
			unbound[key.Collection] = append(unbound[key.Collection], key)
		}
	}
	for nsid, b := range comparison.beyond {
		slices.SortFunc(unbound[nsid], backlog.ByRKey)
		keys, err := m.fill(ctx, nsid, comparison.collected[nsid], b, unbound[nsid], max(0, free))
		if err != nil {
			return nil, err
		}
		free -= len(keys)
		todo = append(todo, keys...)
	}
	for key := range detached {
		if _, ok := held[key]; !ok {
			todo = append(todo, key) // it is gone, and so the memory of it
		}
	}
	for key, cid := range shown {
		if _, ok := held[key]; !ok && cid != "" {
			todo = append(todo, key)
		}
	}
	for key := range waiting {
		if _, ok := held[key]; !ok && shown[key] == "" {
			todo = append(todo, key) // it waits no more: it is gone
		}
	}
	return todo, nil
}

// bindings are the records that objects claim, where not all appear in any case, and
// those that are detached.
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

// claims adds the records that an object has.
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

// ingestAll ingests many records, and returns those that are busy where it does
// not wait for them.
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

// smallRepo is up to how many views a listing is cheaper than an export.
const smallRepo = 300

// errMany ends a listing that finds so many records more than there are views that
// an export is better: their views are made of it without asking for each again.
var errMany = errors.New("many records have no view")

// records reads our collections without the account's posts. It lists them if
// there are few records or if the export fails, and otherwise uses a verified export, whose
// commit it returns. expected is the number of the repository's views.
func (m *mount) records(ctx context.Context, stores []*Store, expected int) (map[atproto.Key]atproto.Record, atproto.Commit, error) {
	if expected <= smallRepo {
		most := math.MaxInt // few records of another repository get a view
		switch {
		case m.progress.KnownRev() == "":
			most = expected + rebuildMin - 1
		case m.Default:
			most = expected + smallRepo
		}
		held, err := m.listed(ctx, stores, most)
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
		m.answered("", err)
		return nil, atproto.Commit{}, err
	}
}

// listed lists the collections of the stores. Where they hold more than most records
// it is errMany.
func (m *mount) listed(ctx context.Context, stores []*Store, most int) (map[atproto.Key]atproto.Record, error) {
	held := map[atproto.Key]atproto.Record{}
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	for _, s := range stores {
		g.Go(func() error {
			return m.listing(ctx, s.mapper.Collection(), func(key atproto.Key, rec atproto.Record) error {
				mu.Lock()
				defer mu.Unlock()
				held[key] = rec
				if len(held) > most {
					return errMany
				}
				return nil
			})
		})
	}
	err := g.Wait()
	if err != nil && !errors.Is(err, errMany) {
		m.answered("", err)
	}
	return held, err
}

// listing walks a collection until add fails. The last page may still have a cursor;
// only an empty page ends the walk for certain, or one without a cursor.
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
