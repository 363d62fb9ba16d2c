// Package backlog tracks the pending work for one repository: announced commits that the views do not
// reflect yet (progress.go), and records that have no object because a limit was reached (waiting.go). It
// performs no I/O.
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

// Progress is how far the views of one repository have come: the commits that
// were announced and are not wholly ingested, in order, and the rev before them.
type Progress struct {
	mu      sync.Mutex
	known   string        // every change up to it is in the views
	last    string        // rev of the newest event in line, "" after a gap
	gap     Gap           // why the whole repository must be compared
	pending []*commit     // in the order of the events
	heard   time.Time     // when the last event came
	moved   chan struct{} // closed and replaced when known moves
	woken   func()        // see NewProgress
}

// Gap is a time in which events may have been missed. The number tells one from
// the next: a comparison closes only the gap that was open when it began.
type Gap struct {
	Reason string // "": there is none
	number int
	Lost   bool // views were lost: a head that says nothing was missed proves nothing
}

// Open tells whether there is one.
func (g Gap) Open() bool { return g.Reason != "" }

func (p *Progress) openGapLocked(reason string) {
	p.gap = Gap{Reason: reason, number: p.gap.number + 1, Lost: p.gap.Lost && p.gap.Open()}
}

// RequestResync opens a gap for views that were lost here.
func (p *Progress) RequestResync(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.openGapLocked(reason)
	p.gap.Lost = true
	p.Wake()
}

// commit is one announced commit with the records that still have to be ingested.
type commit struct {
	rev  string
	open sets.Set[atproto.Key]
	came time.Time // when it was put in line
}

// NewProgress begins with a gap. woken is called, with a lock held, when there may be
// something to do; nil: nobody is.
func NewProgress(woken func()) *Progress {
	return &Progress{woken: woken, gap: Gap{Reason: "first connect", number: 1}, moved: make(chan struct{})}
}

// Wake says that there may be something to do.
func (p *Progress) Wake() {
	if p.woken != nil {
		p.woken()
	}
}

// HasPending tells whether there is a gap, or a commit that isn't wholly ingested.
func (p *Progress) HasPending() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gap.Open() || len(p.pending) > 0
}

// Add lines an event up. It is called on the source's goroutine and returns at
// once.
func (p *Progress) Add(e events.Event, now time.Time, wanted func(collection string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.Wake()
	p.heard = now
	if e.Kind != events.Gap && !PlausibleRev(e.Rev, now) {
		e.Kind, e.Reason = events.Gap, "an event had an invalid rev"
	}
	if e.Kind == events.Gap {
		p.openGapLocked(e.Reason)
		p.last = ""
		return
	}
	// All before is in line, or in the views already: also what the comparison
	// after a gap found, so that the loss of the first event after it is noticed.
	before := max(p.last, p.known)
	if before != "" && e.Since != "" && e.Since != before && e.Rev > before {
		p.openGapLocked("an event was missed before rev " + e.Rev)
	}
	c := &commit{rev: e.Rev, open: sets.New[atproto.Key](), came: now}
	for _, op := range e.Ops {
		if wanted(op.Collection) {
			c.open.Insert(atproto.Key{Collection: op.Collection, RKey: op.RKey})
		}
	}
	// A late or repeated event is still a hint, but moves nothing.
	p.last = max(p.last, e.Rev)
	p.pending = append(p.pending, c)
	p.advanceLocked()
	if len(p.pending) > LineBound {
		p.pending, p.last = nil, ""
		p.openGapLocked("the event queue is full")
	}
}

// LineBound is how many commits stand in line at most: what a PDS announces and
// doesn't let us read must not fill our memory.
const LineBound = 8192

// PlausibleRev tells whether a rev can be one: a TID of no more than a little while
// from now. Not every source verifies what it delivers, and a rev beyond all
// others would make the views look newer than any commit.
func PlausibleRev(rev string, now time.Time) bool {
	tid, err := syntax.ParseTID(rev)
	return err == nil && tid.Time().Before(now.Add(revAhead))
}

// revAhead is how far a PDS's clock may be ahead of ours.
const revAhead = 5 * time.Minute

// Task is a record to ingest, with the rev that its view has to reach.
type Task struct {
	Key atproto.Key
	Rev string
	// Wanted: it has wanted room in a collection, and is not announced.
	Wanted bool
}

// Tasks are the records that are to be ingested, and whether (why) the whole
// repository is to be compared first.
func (p *Progress) Tasks() (todo []Task, g Gap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	newest := map[atproto.Key]Task{} // the newest rev of a record serves all
	for _, c := range p.pending {
		for key := range c.open {
			if t, ok := newest[key]; !ok || t.Rev < c.rev {
				newest[key] = Task{Key: key, Rev: c.rev}
			}
		}
	}
	for _, t := range newest {
		todo = append(todo, t)
	}
	return todo, p.gap
}

// Done marks a record ingested up to rev.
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

// Resynced says that the whole repository was compared at rev: all before is
// ingested, but for the busy records, which are put in line. g is the gap that was
// open before; one that opened meanwhile stays.
func (p *Progress) Resynced(rev string, g Gap, busy []atproto.Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gap == g {
		p.gap.Reason = ""
	}
	if len(busy) > 0 {
		p.pending = append([]*commit{{rev: rev, open: sets.New(busy...)}}, p.pending...)
	} else if p.known < rev {
		p.setKnownLocked(rev)
	}
	p.advanceLocked()
}

// advanceLocked moves known over the commits in line that are done. Events alone
// prove nothing across a gap, so there known stays.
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

// QuietFor is how long no event came.
func (p *Progress) QuietFor(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Sub(p.heard)
}

// KnownRev is the rev up to which every change is in the views.
func (p *Progress) KnownRev() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known
}

// Reached tells whether that is rev or later.
func (p *Progress) Reached(rev string) bool { return p.KnownRev() >= rev }

// Wait waits until known reaches rev, for d at most.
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

// Behind is how many commits are in line, and when the first of them came.
func (p *Progress) Behind() (revs int, since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.pending {
		if len(c.open) == 0 {
			continue
		}
		if revs++; since.IsZero() || c.came.Before(since) {
			since = c.came
		}
	}
	return revs, since
}
