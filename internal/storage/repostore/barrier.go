package repostore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/explicit"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// barrier waits until the views in the request's workspace are up to date. The views must include
// every commit that was made before the call (invariant I7 in doc.go). barrier does nothing for the
// wildcard workspace. It also does nothing for internal callers, which have no workspace.
func (h *Hub) barrier(ctx context.Context) error {
	ws, ok := workspaces.From(ctx)
	if !ok || ws == workspaces.All {
		return nil
	}
	if one, ok := ctx.Value(oneNameKey{}).(oneName); ok {
		_, err := one.store.current(ctx, one.ref)
		return err
	}
	unread, err := h.await(ctx, ws, h.mountsIn(ws), h.expectedIn(ws))
	if err != nil {
		return err
	}
	return h.requireViews(ctx, ws, unread)
}

// await waits for some of a workspace's repositories. It returns all other repositories, and those
// that the read continues without.
func (h *Hub) await(ctx context.Context, ws string, mounts []*mount, expected []ExpectedRepo) (unread []unreadRepo, err error) {
	ctx, span := h.db.Span(ctx, "barrier", objectdb.WorkspaceAttribute.String(ws))
	defer func(begin time.Time) {
		metrics.BarrierWait(h.clock.Since(begin), err)
		span.End(kindOf(err))
	}(h.clock.Now())
	if err := h.mountsLoaded(); err != nil {
		return nil, err
	}
	current := make([]string, len(mounts)) // the DIDs of the repositories that have been read
	g, gctx := errgroup.WithContext(ctx)
	for i, m := range mounts {
		g.Go(func() error {
			err := m.barrierForRead(gctx)
			if err == nil && m.Access != AccessNone {
				current[i] = m.Repo.DID()
			}
			return h.staleOr(ctx, m, err)
		})
	}
	for _, r := range expected {
		g.Go(func() error { return h.barrierExpected(ctx, r) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return h.reposExcept(ws, sets.New(current...)), nil
}

// reposExcept lists the repositories of a workspace, except for those of the given accounts.
func (h *Hub) reposExcept(ws string, dids sets.Set[string]) (out []unreadRepo) {
	best := map[string]*mount{}
	for _, m := range h.mountsIn(ws) {
		if did := m.Repo.DID(); !dids.Has(did) && m.outranks(best[did]) {
			best[did] = m
		}
	}
	for did, m := range best {
		out = append(out, unreadRepo{m.Name, did, m})
	}
	for _, r := range h.expectedIn(ws) {
		out = append(out, unreadRepo{name: r.Name, did: r.DID})
	}
	return out
}

// barrierForRead is like barrier, but does not let a PDS delay a read that can do without it.
func (m *mount) barrierForRead(ctx context.Context) error {
	limited, cancel := m.limitRead(ctx)
	defer cancel()
	err := m.barrier(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		m.stalled.Store(true)
	}
	return err
}

// staleOr converts a repository's error into a warning if the AtprotoRepo allows stale reads.
// Otherwise it returns an error.
func (h *Hub) staleOr(ctx context.Context, m *mount, err error) error {
	if err == nil || isStoreOutage(err) {
		return err
	}
	if m.StaleReads && ctx.Err() == nil {
		shown := "as it was last seen"
		if rev := m.progress.KnownRev(); rev != "" {
			shown = fmt.Sprintf("at rev %q or later", rev)
		}
		warning.AddWarning(ctx, "", fmt.Sprintf("AtprotoRepo %q is unavailable; this response shows it %s", m.Name, shown))
		return nil
	}
	if none, cerr := m.unused(ctx); cerr == nil && none {
		return nil // The repository has no objects, so no result can be stale.
	}
	if errors.Is(err, errStopping) {
		return errStopping // The PDS did not fail. Another replica or the next process can serve the request.
	}
	return fmt.Errorf("AtprotoRepo %q (%s at %s): %w; to read without it, set its spec.staleReads to Allow or spec.access to None", m.Name, m.Repo.DID(), m.Repo.Host(), err)
}

// unused reports whether the workspace has no use for this repository. That is the case if no
// object is bound to the repository and no record would get an object automatically.
func (m *mount) unused(ctx context.Context) (bool, error) {
	if m.Default || m.collects() {
		return false, nil
	}
	found, err := m.hub.hasObjects(ctx, m.Workspace, m.Repo.DID())
	return !found, err
}

// barrier waits until the views have reached the repository's latest commit.
func (m *mount) barrier(ctx context.Context) error {
	if m.Access == AccessNone {
		return nil
	}
	return m.heads.do(ctx, func(ctx context.Context) error {
		head, err := m.latest(ctx)
		if err == nil {
			err = m.reach(ctx, head.Rev, m.hub.eventWait)
		}
		m.stalled.Store(err != nil)
		return err
	})
}

// latest reads the repository's head. It returns ErrRolledBack if the head is older than a rev that
// was already ingested.
func (m *mount) latest(ctx context.Context) (atproto.Commit, error) {
	known := max(m.progress.KnownRev(), ptr.Deref(m.rolledBackFrom.Load(), ""))
	head, err := m.latestHead(ctx)
	if err == nil && head.Rev < known {
		m.noteRollback(ctx, known)
		err = fmt.Errorf("rev %s, previously seen at rev %s: %w", head.Rev, known, ErrRolledBack)
	}
	m.noteResponse(head.Rev, err)
	return head, err
}

// catchUpSource is an event source that can fetch, on demand, the commits that the PDS has not
// announced yet.
type catchUpSource interface {
	CatchUp(ctx context.Context, did, rev string) error
}

// polling reports whether the event source is currently polling the PDS. Waiting for the next poll
// is slow. However, a polling source can find the changed records on demand with a few requests.
func (m *mount) polling() bool {
	p, ok := m.Source.(interface{ Polling() bool })
	return ok && p.Polling()
}

// reach returns when every change up to rev is in the views. It tries these steps in order:
//  1. Wait for events, but only for eventWait, because an idle PDS announces commits late.
//  2. Fetch the missing commits, if the event source supports that.
//  3. Run a resync, if the fetch fails or takes longer than a resync would.
func (m *mount) reach(ctx context.Context, rev string, eventWait time.Duration) (err error) {
	by := metrics.CatchUpCurrent
	defer func() {
		if err != nil {
			by = metrics.CatchUpFailed
		}
		metrics.CaughtUp(by)
	}()
	if m.progress.Reached(rev) {
		return nil
	}
	by = metrics.CatchUpEvents
	streaming := m.Source != nil && m.Source.Connected()
	if streaming && !m.polling() && m.progress.Wait(ctx, m.hub.clock, rev, eventWait) {
		return nil
	}
	by = metrics.CatchUpAsked
	if c, ok := m.Source.(catchUpSource); ok && streaming && m.catchUpFrom(ctx, c, rev) {
		return nil
	}
	by = metrics.CatchUpCompared
	return m.resync(ctx, rev)
}

// These timeouts limit how long a read request waits for the event source before falling back to a
// resync. They match the cost of a resync. Listing a small repository takes tens of milliseconds,
// and exporting a large one takes about a second. If the source stalls, every consistent read is
// delayed by the whole timeout.
const (
	catchUpSmall = 100 * time.Millisecond
	catchUpBig   = time.Second
	// catchUpPolled is longer, because a resync would have to wait for the same slow PDS.
	catchUpPolled = 5 * time.Second
)

func (m *mount) catchUpFrom(ctx context.Context, c catchUpSource, rev string) bool {
	timeout := catchUpSmall
	switch {
	case m.polling():
		timeout = catchUpPolled
	case m.big.Load():
		timeout = catchUpBig
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return c.CatchUp(ctx, m.Repo.DID(), rev) == nil && m.progress.Wait(ctx, m.hub.clock, rev, timeout)
}

// cacheStorage is the storage that the Cacher reads from. It behaves like the upstream store,
// except that GetCurrentResourceVersion runs the barrier. The reflector's list and watch requests
// do not contact a PDS. The cache's readiness therefore does not depend on any repository.
type cacheStorage struct {
	explicit.Interface
	hub *Hub
}

// GetCurrentResourceVersion runs the barrier, then returns etcd's revision.
func (c cacheStorage) GetCurrentResourceVersion(ctx context.Context) (uint64, error) {
	if err := c.hub.barrier(ctx); err != nil {
		return 0, readError(err)
	}
	return c.Interface.GetCurrentResourceVersion(ctx)
}

// readError converts the error of a failed read to an API error. A PDS error never becomes
// NotFound.
func readError(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	if ae := ToAPIError(err, noResource, ""); ae != nil {
		return ae
	}
	return nil
}

// latestHead reads the repository's head. The response is not signed, so latestHead rejects a rev
// that is malformed or in the future. If such a rev were stored, every real commit would appear to
// be older.
func (m *mount) latestHead(ctx context.Context) (atproto.Commit, error) {
	head, err := m.Repo.LatestCommit(ctx)
	if err == nil && !backlog.PlausibleRev(head.Rev, m.hub.clock.Now()) {
		return atproto.Commit{}, fmt.Errorf("%w: getLatestCommit returned rev %.32q, which is not a TID or is in the future; "+
			"check the clocks of the PDS and this server", atproto.ErrBadData, head.Rev)
	}
	return head, err
}

// flight lets concurrent callers share one run of a function. Unlike singleflight, it never lets a
// caller join a run that is already in progress. That run may have missed a change that the caller
// has already seen (invariant I7 in doc.go). The caller joins the next run instead, so it waits for
// at most two runs.
type flight struct {
	owner     *Hub   // owns the goroutines of the runs
	workspace string // the workspace in the context of each run
	timeout   time.Duration

	mu            sync.Mutex
	running, next *run
}

type run struct {
	ctx  context.Context
	done chan struct{}
	err  error
}

// do runs fn, or joins a run that has not started yet. Because fn serves all callers, its context
// comes from the hub. If one caller cancels, the run therefore continues. The values of one
// request, such as its user and warning recorder, also cannot leak to the other callers.
func (f *flight) do(ctx context.Context, fn func(context.Context) error) error {
	f.mu.Lock()
	var r *run
	switch {
	case f.running == nil:
		r = &run{ctx: f.owner.runContext(ctx, f.workspace), done: make(chan struct{})}
		f.running = r
		if err := f.owner.spawn(func() { f.loop(fn) }); err != nil {
			f.running = nil
			f.mu.Unlock()
			return err
		}
	case f.next == nil:
		r = &run{ctx: f.owner.runContext(ctx, f.workspace), done: make(chan struct{})}
		f.next = r
	default:
		r = f.next
	}
	f.mu.Unlock()
	select {
	case <-r.done:
		if r.ctx.Err() != nil {
			return errors.Join(errStopping, r.err)
		}
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// loop executes runs until no caller is waiting for another run. Each run is limited by the
// flight's timeout.
func (f *flight) loop(fn func(context.Context) error) {
	f.mu.Lock()
	r := f.running
	f.mu.Unlock()
	for r != nil {
		bounded, cancel := context.WithTimeout(r.ctx, f.timeout)
		r.err = fn(bounded)
		cancel()
		close(r.done)
		// The loop decides under one lock whether to start another run or to exit. A caller
		// therefore never queues a run for a loop that is about to exit.
		f.mu.Lock()
		f.running, f.next = f.next, nil
		r = f.running
		f.mu.Unlock()
	}
}
