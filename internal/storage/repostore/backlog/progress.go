// Package backlog tracks the pending work for one repository. It performs no I/O. There are two
// kinds of work:
//   - commits that have been announced but are not yet reflected in the views (progress.go)
//   - records that have no object because a limit was reached (waiting.go)
package backlog

import (
	"context"
	"sync"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
)

// Progress tracks how up to date one repository's views are. It holds the rev that all views have
// reached. It also queues later commits that were announced but are not fully ingested.
type Progress struct {
	mu        sync.Mutex
	known     string        // the views contain every change up to this rev
	last      string        // the rev of the newest queued event; empty after a gap
	gap       Gap           // the reason why a resync is needed, if any
	pending   []*commit     // in the order of the events
	lastEvent time.Time     // when the last event arrived
	moved     chan struct{} // closed and replaced when known advances
	woken     func()        // see NewProgress
}

// Gap is a period in which events may have been missed. Gaps are numbered, so that a resync closes
// only the gap that was open when it started.
type Gap struct {
	Reason string // empty if there is no gap
	number int
	Lost   bool // true if views were lost, so a resync is needed even if the head has not moved
}

// Open reports whether a resync is needed.
func (g Gap) Open() bool { return g.Reason != "" }

func (p *Progress) openGapLocked(reason string) {
	p.gap = Gap{Reason: reason, number: p.gap.number + 1, Lost: p.gap.Lost && p.gap.Open()}
}

// RequestResync opens a gap that only a full resync can close. The resync is required even if the
// repository has no new commit. Call RequestResync when views may be missing.
func (p *Progress) RequestResync(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.openGapLocked(reason)
	p.gap.Lost = true
	p.Wake()
}

// commit is one announced commit with the records that still have to be ingested.
type commit struct {
	rev    string
	origin Origin
	open   sets.Set[atproto.Key]
	queued time.Time // when the commit was queued
}

// Origin describes how a change to a record was found. A higher value is stronger evidence that a
// client made the change, and that it is not the effect of a rollback.
type Origin int

const (
	// Unannounced means that no event reported the change. For example, a resync found it.
	Unannounced Origin = iota
	// Polled means that the record differs between two polls.
	Polled
	// Announced means that the event of a commit reported the change.
	Announced
)

// NewProgress returns a Progress with an open gap. The optional callback is invoked, with a lock
// held, whenever there may be new work.
func NewProgress(woken func()) *Progress {
	return &Progress{woken: woken, gap: Gap{Reason: "first connect", number: 1}, moved: make(chan struct{})}
}

// Wake signals that there may be new work.
func (p *Progress) Wake() {
	if p.woken != nil {
		p.woken()
	}
}

// HasPending reports whether there is a gap, or a commit that is not fully ingested.
func (p *Progress) HasPending() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gap.Open() || len(p.pending) > 0
}

// Add queues an event. It runs on the source's goroutine, and does not block.
func (p *Progress) Add(e events.Event, now time.Time, wanted func(collection string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.Wake()
	p.lastEvent = now
	if e.Kind != events.Gap && !PlausibleRev(e.Rev, now) {
		e.Kind, e.Reason = events.Gap, "an event had an invalid rev"
	}
	if e.Kind == events.Gap {
		p.openGapLocked(e.Reason)
		p.last = ""
		return
	}
	// Every change up to the rev "before" is either queued or already in the views. A resync can
	// advance p.known past p.last, so use the higher of the two. The check below then also detects
	// a missed event directly after a resync.
	before := max(p.last, p.known)
	if before != "" && e.Since != "" && e.Since != before && e.Rev > before {
		p.openGapLocked("an event was missed before rev " + e.Rev)
	}
	c := &commit{rev: e.Rev, origin: Announced, open: sets.New[atproto.Key](), queued: now}
	if e.Polled {
		c.origin = Polled
	}
	for _, op := range e.Ops {
		if wanted(op.Collection) {
			c.open.Insert(atproto.Key{Collection: op.Collection, RKey: op.RKey})
		}
	}
	// A late or repeated event is still queued, so that its records are checked. However, it does
	// not lower p.last.
	p.last = max(p.last, e.Rev)
	p.pending = append(p.pending, c)
	p.advanceLocked()
	if len(p.pending) > MaxQueuedCommits {
		p.pending, p.last = nil, ""
		p.openGapLocked("the event queue is full")
	}
}

// MaxQueuedCommits is the maximum number of queued commits. It bounds memory use if a PDS keeps announcing
// commits that cannot be read.
const MaxQueuedCommits = 8192

// PlausibleRev reports whether rev is a valid TID that is not far in the future. Some event sources
// do not verify their events. A rev from the far future would make the views appear newer than any
// real commit.
func PlausibleRev(rev string, now time.Time) bool {
	tid, err := syntax.ParseTID(rev)
	return err == nil && tid.Time().Before(now.Add(revAhead))
}

// revAhead is how far a PDS's clock may be ahead of the local clock.
const revAhead = 5 * time.Minute

// Task is a record to ingest, with the rev that its view has to reach.
type Task struct {
	Key atproto.Key
	Rev string
	// Origin describes how the change at Rev was found.
	Origin Origin
	// Wanted is true if the task is for a record that had no object because a limit was reached. It
	// is false if the task was created by an event.
	Wanted bool
}

// Tasks returns the records to ingest, and the current gap. If the gap is open, a resync must run
// first.
func (p *Progress) Tasks() (todo []Task, g Gap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	newest := map[atproto.Key]Task{} // the newest rev of a record serves all
	for _, c := range p.pending {
		for key := range c.open {
			if t, ok := newest[key]; !ok || t.Rev < c.rev || t.Rev == c.rev && t.Origin < c.origin {
				newest[key] = Task{Key: key, Rev: c.rev, Origin: c.origin}
			}
		}
	}
	for _, t := range newest {
		todo = append(todo, t)
	}
	return todo, p.gap
}

// Done marks a record as ingested up to t.Rev.
func (p *Progress) Done(t Task) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.pending {
		if c.rev <= t.Rev {
			c.open.Delete(t.Key)
		}
	}
	p.advanceLocked()
}

// Resynced is called when a resync has ingested every change up to rev. The busy argument lists the
// records that the resync had to skip, and Resynced queues those records. Resynced also closes the
// gap g. A gap that opened during the resync stays open.
func (p *Progress) Resynced(rev string, g Gap, busy []atproto.Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gap == g {
		p.gap.Reason = ""
	}
	if len(busy) > 0 {
		p.pending = append([]*commit{{rev: rev, origin: Unannounced, open: sets.New(busy...)}}, p.pending...)
	} else if p.known < rev {
		p.setKnownLocked(rev)
	}
	p.advanceLocked()
}

// advanceLocked moves p.known past the queued commits that are fully ingested. It does not advance
// during a gap, because the queue may lack the commits of missed events.
func (p *Progress) advanceLocked() {
	n := 0
	for _, c := range p.pending {
		if c.rev > p.known && (len(c.open) > 0 || p.gap.Open()) {
			break
		}
		n++
		if c.rev > p.known {
			p.setKnownLocked(c.rev)
		}
	}
	p.pending = p.pending[n:]
}

func (p *Progress) setKnownLocked(rev string) {
	p.known = rev
	close(p.moved)
	p.moved = make(chan struct{})
}

// QuietFor returns the time since the last event.
func (p *Progress) QuietFor(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Sub(p.lastEvent)
}

// KnownRev returns the rev up to which every change is in the views.
func (p *Progress) KnownRev() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known
}

// Reached reports whether every change up to rev is in the views.
func (p *Progress) Reached(rev string) bool { return p.KnownRev() >= rev }

// Wait waits for at most d until the views have reached rev, and reports whether they have.
func (p *Progress) Wait(ctx context.Context, c clock.Clock, rev string, d time.Duration) bool {
	timer := c.NewTimer(d)
	defer timer.Stop()
	for {
		p.mu.Lock()
		ok, moved := p.known >= rev, p.moved
		p.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-moved:
		case <-timer.C():
			return p.Reached(rev)
		case <-ctx.Done():
			return false
		}
	}
}

// Behind returns the number of commits that are not fully ingested, and the time at which the
// oldest was queued.
func (p *Progress) Behind() (revs int, since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.pending {
		if len(c.open) == 0 {
			continue
		}
		if revs++; since.IsZero() || c.queued.Before(since) {
			since = c.queued
		}
	}
	return revs, since
}
