package repostore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// barrier makes the views of the request's workspace at least as new as its
// repositories are now (I7). It is skipped without a workspace (internal callers)
// and for the wildcard.
func (h *Hub) barrier(ctx context.Context) (err error) {
	ws, ok := workspaces.From(ctx)
	if !ok || ws == workspaces.All {
		return nil
	}
	ctx, span := h.db.Span(ctx, "barrier", objectdb.WorkspaceAttribute.String(ws))
	defer func(begin time.Time) {
		metrics.BarrierWait(h.clock.Since(begin), err)
		span.End(kindOf(err))
	}(h.clock.Now())
	if err := h.mountsLoaded(); err != nil {
		return err
	}
	g, gctx := errgroup.WithContext(ctx)
	for _, m := range h.mountsIn(ws) {
		g.Go(func() error { return h.staleOr(ctx, m, m.barrier(gctx)) })
	}
	for _, r := range h.expectedIn(ws) {
		g.Go(func() error { return h.barrierExpected(ctx, r) })
	}
	return g.Wait()
}

// staleOr turns the failure of a repository into a warning where its owner
// prefers a stale answer to none.
func (h *Hub) staleOr(ctx context.Context, m *mount, err error) error {
	if err == nil {
		return nil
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
		return nil // no object is its: there is nothing that could be stale
	}
	if errors.Is(err, errStopping) {
		return errStopping // not the PDS's fault, and another replica or the next start answers
	}
	return fmt.Errorf("AtprotoRepo %q (%s at %s): %w; to read without it, set its spec.staleReads to Allow or spec.access to None", m.Name, m.Repo.DID(), m.Repo.Host(), err)
}

// unused tells that no object of the workspace has a record of this repository,
// and that none appears by itself.
func (m *mount) unused(ctx context.Context) (bool, error) {
	if m.Default || m.collects() {
		return false, nil
	}
	found, err := m.hub.hasObjects(ctx, m.Workspace, m.Repo.DID())
	return !found, err
}

// barrier brings this repository's views up to its head.
func (m *mount) barrier(ctx context.Context) error {
	if m.Access == AccessNone {
		return nil
	}
	return m.heads.do(ctx, func(ctx context.Context) error {
		head, err := m.latest(ctx)
		if err != nil {
			return err
		}
		return m.reach(ctx, head.Rev, m.hub.eventWait)
	})
}

// latest asks for the head, which is never behind what is ingested already.
func (m *mount) latest(ctx context.Context) (atproto.Commit, error) {
	known := max(m.progress.KnownRev(), ptr.Deref(m.rolledBackFrom.Load(), ""))
	head, err := m.latestHead(ctx)
	if err == nil && head.Rev < known {
		m.noteRollback(ctx, known)
		err = fmt.Errorf("rev %s, previously seen at rev %s: %w", head.Rev, known, ErrRolledBack)
	}
	m.answered(head.Rev, err)
	return head, err
}

// catchUpSource is an event source that can fetch at once what the PDS has not
// announced yet.
type catchUpSource interface {
	CatchUp(ctx context.Context, did, rev string) error
}

// polling reports whether the event source currently polls. Such a source announces nothing by itself
// soon, but finds the changed records with a few requests.
func (m *mount) polling() bool {
	p, ok := m.Source.(interface{ Polling() bool })
	return ok && p.Polling()
}

// reach returns when every change up to rev is in the views. It gives the event
// source a moment, for an idle PDS announces late; then it fetches what is
// missing from the source, where the source can; and if that fails, or takes
// longer than comparing the repository would, it compares.
func (m *mount) reach(ctx context.Context, rev string, moment time.Duration) (err error) {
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
	if streaming && !m.polling() && m.progress.Wait(ctx, m.hub.clock, rev, moment) {
		return nil
	}
	by = metrics.CatchUpAsked
	if c, ok := m.Source.(catchUpSource); ok && streaming && m.catchUpFrom(ctx, c, rev) {
		return nil
	}
	by = metrics.CatchUpCompared
	return m.resync(ctx, rev)
}

// How long catching up may take before the repository is compared after all: a
// listing of a small one takes some tens of milliseconds, an export of a big one
// about a second. A stalled source costs as much on each consistent read.
const (
	catchUpSmall = 100 * time.Millisecond
	catchUpBig   = time.Second
	// catchUpPolled is longer, because a resync would have to wait for the same slow PDS.
	catchUpPolled = 5 * time.Second
)

func (m *mount) catchUpFrom(ctx context.Context, c catchUpSource, rev string) bool {
	patience := catchUpSmall
	switch {
	case m.polling():
		patience = catchUpPolled
	case m.big.Load():
		patience = catchUpBig
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return c.CatchUp(ctx, m.Repo.DID(), rev) == nil && m.progress.Wait(ctx, m.hub.clock, rev, patience)
}

// cacheStorage is what the Cacher reads from: the stock store, whose "current
// resource version" is the barrier's. Its reflector's lists and watches touch no
// PDS, so the cache becomes ready, and stays so, whatever the repositories do.
type cacheStorage struct {
	storage.Interface
	hub *Hub
}

// GetCurrentResourceVersion runs the barrier, then answers etcd's revision.
func (c cacheStorage) GetCurrentResourceVersion(ctx context.Context) (uint64, error) {
	if err := c.hub.barrier(ctx); err != nil {
		return 0, readError(err)
	}
	return c.Interface.GetCurrentResourceVersion(ctx)
}

// readError maps a failed read: whatever the PDS answered, it is never the
// object's absence.
func readError(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	if ae := ToAPIError(err, noResource, ""); ae != nil {
		return ae
	}
	return nil
}

// latestHead asks for the head of the repository. Nothing proves the answer: a rev
// that can't be one yet is no answer, and is not remembered, for no commit would
// ever reach it.
func (m *mount) latestHead(ctx context.Context) (atproto.Commit, error) {
	head, err := m.Repo.LatestCommit(ctx)
	if err == nil && !backlog.PlausibleRev(head.Rev, m.hub.clock.Now()) {
		return atproto.Commit{}, fmt.Errorf("%w: getLatestCommit returned rev %.32q, which is not a TID or is in the future; "+
			"check the clocks of the PDS and this server", atproto.ErrBadData, head.Rev)
	}
	return head, err
}

// flight joins callers of one piece of work. Unlike a plain single flight it
// never lets a caller share a run that had begun before the call: that run may
// have looked before something that the caller knows of (I7). A caller joins the
// next run instead, so nobody waits for more than two.
type flight struct {
	owner     *Hub   // of its runs
	workspace string // that they work for
	timeout   time.Duration

	mu            sync.Mutex
	running, next *run
}

type run struct {
	ctx  context.Context
	done chan struct{}
	err  error
}

// do runs fn, or joins a run that starts later than now. fn gets a context of the
// owner's: it serves all callers, so one that leaves doesn't end it, and what
// belongs to the request of one (its user, whom to warn) is none of the others'.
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

// loop runs until nobody waits for another run; timeout bounds each.
func (f *flight) loop(fn func(context.Context) error) {
	f.mu.Lock()
	r := f.running
	f.mu.Unlock()
	for r != nil {
		bounded, cancel := context.WithTimeout(r.ctx, f.timeout)
		r.err = fn(bounded)
		cancel()
		close(r.done)
		// Taking the next run and giving up are one step: a caller finds either a
		// loop that will take its run or none.
		f.mu.Lock()
		f.running, f.next = f.next, nil
		r = f.running
		f.mu.Unlock()
	}
}
