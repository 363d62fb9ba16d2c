package backlog

import (
	"testing"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
)

// A gap means that events may have been missed, so a resync is needed. TestGaps checks three rules:
//   - A resync closes a gap only if it started after the gap opened.
//   - During a gap, events do not advance the known rev.
//   - An event that arrives out of order does not open a gap.
func TestGaps(t *testing.T) {
	const r1, r2, r3 = "3k22222222223", "3k22222222224", "3k22222222225"
	all := func(string) bool { return true }
	p := NewProgress(nil)
	p.Resynced(r1, p.gap, nil)
	began := p.gap
	p.Add(anEdit("", r2, "o"), time.Now(), all)
	p.RequestResync("views were lost")
	p.Resynced(r2, began, nil)
	if _, g := p.Tasks(); !g.Open() {
		t.Error("a resync closed a gap that opened after the resync started")
	}
	p = NewProgress(nil)
	p.Resynced(r1, p.gap, nil)
	p.RequestResync("views were lost")
	p.Add(anEdit(r1, r2, "o"), time.Now(), func(string) bool { return false })
	if p.Reached(r2) {
		t.Error("an event advanced the known rev during a gap")
	}
	p.Add(anEdit(r2, r3, "o"), time.Now(), all)
	if todo, g := p.Tasks(); len(todo) != 1 || !g.Open() {
		t.Errorf("Tasks = %+v, %+v, want 1 task and an open gap", todo, g)
	}
	p = NewProgress(nil)
	p.Resynced(r1, p.gap, nil)
	p.Add(anEdit(r1, r3, "x"), time.Now(), all)
	p.Add(anEdit(r1, r2, "o"), time.Now(), all)
	todo, g := p.Tasks()
	if len(todo) != 2 || g.Open() {
		t.Errorf("Tasks = %+v, %+v, want 2 tasks and no gap", todo, g)
	}
}

// If several changes of a record are queued, its task has the origin of the newest change.
func TestTaskOrigin(t *testing.T) {
	rev := func(second int64) string { return syntax.NewTID(second*1_000_000, 0).String() }
	for name, c := range map[string]struct {
		eventRev string
		polled   bool
		want     Origin
	}{
		"an event before the resync":    {eventRev: rev(1), want: Unannounced},
		"an event at the resync's head": {eventRev: rev(2), want: Announced},
		"an event after the resync":     {eventRev: rev(3), want: Announced},
		"a poll after the resync":       {eventRev: rev(3), polled: true, want: Polled},
	} {
		p, key := NewProgress(nil), atproto.Key{Collection: "c", RKey: "o"}
		e := anEdit("", c.eventRev, key.RKey)
		e.Polled = c.polled
		p.Add(e, time.Now(), func(string) bool { return true })
		p.Resynced(rev(2), p.gap, []atproto.Key{key})
		if todo, _ := p.Tasks(); len(todo) != 1 || todo[0].Origin != c.want {
			t.Errorf("%s: Tasks = %+v, want one task with the origin %d", name, todo, c.want)
		}
	}
}

func anEdit(since, rev, rkey string) events.Event {
	return events.Event{Kind: events.Commit, Rev: rev, Since: since, Ops: []events.Op{{Action: "update", Collection: "c", RKey: rkey, CID: "c"}}}
}
