package repostore

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// mount is the runtime state of a mounted repository, including its event queue and its barrier.
type mount struct {
	MountedRepo
	hub      *Hub
	progress *backlog.Progress
	loop     loop
	heads    flight
	reserve  *reserve.Guard // nil if the repository has no budget
	// Both semaphores serve as locks. The lock "syncing" allows only one resync at a time. While a
	// collection is near its limit, the lock "admitting" ensures that children are created one at a
	// time.
	syncing, admitting *semaphore.Weighted
	big                atomic.Bool  // true if a resync needs an export
	stalled            atomic.Bool  // true if the last barrier has failed, or a read has given up on it
	settlingFailed     atomic.Bool  // true if the last attempt to settle an expired intent has met an outage
	identityChanges    atomic.Int64 // counts created and deleted identities; see members.go

	allowance *allowance
	claim     claimCache
	// These three fields belong to the handling of a rollback; see hold.go.
	//   - rolledBackFrom is set while a rollback is being handled.
	//   - holdsPersisted is set once holdAll has finished.
	//   - heldAt is guarded by m.syncing.
	rolledBackFrom atomic.Pointer[string]
	holdsPersisted atomic.Bool
	heldAt         string
	// fenceAtStart is the value that the repository's fence had before the first resync. The fence
	// holds the highest rev at which a view was deleted.
	fenceAtStart atomic.Pointer[string]

	mu             sync.Mutex // guards the fields below
	err            error      // the error of the last call to the PDS
	outage         error      // see pdsoutage.go
	inactive       bool       // the account is deactivated or taken down
	accountChanged time.Time  // the time of the last account or identity event
	head           string
	lagging        time.Time
	conflicts      map[string]string // record URI → the name that another object uses
	deferred       map[atproto.Key]bool
	collected      map[string]*mountedCollection // by NSID
	overLimit      map[string]*backlog.Waiting   // records that wait for capacity, by NSID; see quota.go
}

func newMount(h *Hub, r MountedRepo) *mount {
	m := &mount{
		MountedRepo: r, hub: h, loop: newLoop(), syncing: semaphore.NewWeighted(1), admitting: semaphore.NewWeighted(1),
		// The timeout is long enough to resync a large repository. Callers stop waiting at their
		// own deadlines.
		heads:     flight{owner: h, workspace: r.Workspace, timeout: time.Minute},
		conflicts: map[string]string{}, deferred: map[atproto.Key]bool{}, overLimit: map[string]*backlog.Waiting{},
	}
	if b, ok := r.Repo.(budgetReporter); ok {
		m.reserve = reserve.NewGuard(r.Repo, b.Budget(), h.clock)
	}
	m.allowance = newAllowance()
	m.progress = backlog.NewProgress(m.wake)
	return m
}

// receive handles an event from the source.
func (m *mount) receive(e events.Event) {
	metrics.IngestEvent(string(e.Kind))
	if e.Kind == events.Account || e.Kind == events.Identity {
		m.mu.Lock()
		if m.accountChanged = m.hub.clock.Now(); e.Kind == events.Account {
			m.inactive = !e.Active
		}
		m.mu.Unlock()
		m.wake()
		return
	}
	m.noteClaimChange(e)
	m.progress.Add(e, m.hub.clock.Now(), func(collection string) bool { return m.hub.storeFor(collection) != nil })
}

// parallel is how many records of one repository are ingested at once.
const parallel = 8

// catchUp processes the pending work. It runs a resync if events were missed, and then ingests
// every record for which an event has arrived. If a record cannot be ingested, catchUp continues
// with the other records and returns the first error.
func (m *mount) catchUp(ctx context.Context) error {
	todo, g := m.progress.Tasks()
	if g.Open() {
		if err := m.closeGap(ctx, g); err != nil {
			return err
		}
		todo, _ = m.progress.Tasks()
	}
	if err := m.refreshClaim(ctx); err != nil {
		return err
	}
	for key := range m.deferredKeys() {
		if free, err := m.needsIngest(ctx, key); err != nil || !free {
			continue // The next round checks the record again.
		}
		todo = append(todo, backlog.Task{Key: key})
	}
	admissible, err := m.takeAdmissible(ctx)
	if err != nil {
		return err
	}
	for _, key := range admissible {
		todo = append(todo, backlog.Task{Key: key, Wanted: true})
	}
	var group errgroup.Group
	group.SetLimit(m.allowance.atOnce(parallel))
	for _, t := range todo {
		group.Go(func() error {
			err := m.ingest(ctx, t)
			switch {
			case err == nil:
				m.progress.Done(t)
			case t.Wanted:
				m.markOverLimit(t.Key, 0)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return m.ingestFitting(ctx)
}

// ingest updates one record's view to at least t.Rev.
func (m *mount) ingest(ctx context.Context, t backlog.Task) error {
	s := m.hub.storeFor(t.Key.Collection)
	if s == nil {
		return nil
	}
	return s.ingest(ctx, m, t.Key, ingestOptions{reach: t.Rev, origin: t.Origin, caughtUp: true})
}

// noteResponse saves the result of the last call to the PDS.
func (m *mount) noteResponse(head string, err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err, m.outage = err, outageIn(err)
	if err == nil {
		m.inactive = false
	} else if errors.Is(err, atproto.ErrRepoInactive) {
		m.inactive = true
	}
	m.head = max(m.head, head)
	switch {
	case m.progress.Reached(m.head):
		m.lagging = time.Time{}
	case m.lagging.IsZero():
		m.lagging = m.hub.clock.Now()
	}
}

func (m *mount) state() RepoState {
	known := m.progress.KnownRev()
	m.mu.Lock()
	defer m.mu.Unlock()
	st := RepoState{
		Rev: max(m.head, known), IngestedRev: known, Reachable: m.err == nil, Err: m.err,
		AccountChangedAt: m.accountChanged, Streaming: m.Source != nil && m.Source.Connected(), Polling: m.polling(),
		CaughtUp: known != "" && known >= m.head, Conflicts: maps.Clone(m.conflicts), Beyond: m.overQuotaLocked(),
		Executor: m.executor(), RolledBack: m.holdsPersisted.Load(),
	}
	if !st.CaughtUp {
		st.Since = m.lagging
	}
	if m.inactive && st.Err == nil {
		st.Err, st.Reachable = atproto.ErrRepoInactive, false
	}
	return st
}
