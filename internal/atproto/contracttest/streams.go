package contracttest

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
)

var streamCases = []testCase{
	{"FirehoseDeliversCommitsInOrder", func(t *testing.T, e *env) {
		c, b := e.login(t, alice), e.login(t, bob)
		_, rec, _ := e.listening(t, c)
		before := latest(t, c)
		k := key(t)
		create := mustPut(t, c, k, "A", absent)
		mustPut(t, b, k, "A", atproto.Swap{Any: true}) // the subscriber must not receive another account's commit
		if again := mustPut(t, c, k, "A", atproto.Swap{Any: true}); again.Commit != nil && *again.Commit != *create.Commit {
			t.Fatal("a no-op put made a commit")
		}
		update := mustPut(t, c, k, "B", atproto.Swap{CID: create.CID})
		foreign, err := c.PutRecord(t.Context(), atproto.Key{Collection: "computer.socialweb.other", RKey: "a"}, map[string]any{"$type": "computer.socialweb.other", "at": time.Now().String()}, atproto.Swap{Any: true})
		if err != nil {
			t.Fatal(err)
		}
		del := mustDelete(t, c, k, update.CID)
		rec.waitRev(t, del.Rev)
		op := func(action, cid string) []events.Op {
			return []events.Op{{Action: action, Collection: k.Collection, RKey: k.RKey, CID: cid}}
		}
		wantCommits(t, rec, before.Rev, []events.Event{
			{Rev: create.Commit.Rev, Ops: op("create", create.CID)},
			{Rev: update.Commit.Rev, Ops: op("update", update.CID)},
			{Rev: foreign.Commit.Rev},
			{Rev: del.Rev, Ops: op("delete", "")},
		})
	}},
	{"FirehoseBackfillsFromTheCursor", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		f, _, stop := e.listening(t, c)
		stop()
		before := latest(t, c)
		var want []events.Event
		for i := range 20 {
			k := key(t, fmt.Sprint(i))
			put := mustPut(t, c, k, "A", absent)
			want = append(want, events.Event{Rev: put.Commit.Rev, Ops: []events.Op{{Action: "create", Collection: k.Collection, RKey: k.RKey, CID: put.CID}}})
		}
		_, rec, _ := e.firehose(t, c.DID(), f.Cursor())
		rec.waitRev(t, want[len(want)-1].Rev)
		wantCommits(t, rec, before.Rev, want)
	}},
	// After a reconnect, the firehose compares the replay of its last frame with the original.
	{"ReplayedFrameIsUnchanged", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		f, _, stop := e.listening(t, c)
		stop()
		live := e.frames(t, f.Cursor()-1)
		live.next() // The replay has begun, so the PDS is also sending new events.
		rev := mustPut(t, c, key(t), "A", absent).Commit.Rev
		frame, seq := live.commit(rev)
		if replayed, _ := e.frames(t, seq-1).commit(rev); !bytes.Equal(replayed, frame) {
			t.Errorf("the replayed frame is %x, want %x", replayed, frame)
		}
	}},
	{"FutureCursorIsAGapAndRestarts", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		f, _, stop := e.listening(t, c)
		stop()
		again, rec, _ := e.firehose(t, c.DID(), f.Cursor()+1_000_000)
		rec.wait(t, "a Gap for the future cursor", func(e events.Event) bool {
			return e.Kind == events.Gap && strings.HasPrefix(e.Reason, "FutureCursor")
		})
		rec.wait(t, "a Gap for the new connection", func(e events.Event) bool {
			return e.Kind == events.Gap && strings.HasPrefix(e.Reason, "connected without")
		})
		waitConnected(t, again)
		writeUntilReceived(t, c, rec)
		if got := again.Cursor(); got > f.Cursor()+1000 {
			t.Errorf("the cursor is still %d", got)
		}
	}},
	{"CatchUpDeliversImmediatelyWithoutDuplicates", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		f, rec, _ := e.listening(t, c)
		before := latest(t, c)
		var want []events.Event
		for i := range 5 {
			k := key(t, fmt.Sprint(i))
			put := mustPut(t, c, k, "A", absent)
			want = append(want, events.Event{Rev: put.Commit.Rev, Ops: []events.Op{{Action: "create", Collection: k.Collection, RKey: k.RKey, CID: put.CID}}})
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			err := f.CatchUp(ctx, c.DID(), put.Commit.Rev)
			cancel()
			if err != nil {
				t.Fatal(err)
			}
			wantCommits(t, rec, before.Rev, want)
		}
	}},
	{"FirehoseReportsDeactivation", func(t *testing.T, e *env) {
		c := e.login(t, fay)
		_, rec, _ := e.listening(t, c)
		token := e.session(t, fay)
		if status := e.post(t, "com.atproto.server.deactivateAccount", token, map[string]any{}, nil); status != http.StatusOK {
			t.Fatalf("deactivateAccount: HTTP %d", status)
		}
		rec.wait(t, "an inactive account", func(e events.Event) bool {
			return e.Kind == events.Account && !e.Active && e.Status == "deactivated"
		})
		if status := e.post(t, "com.atproto.server.activateAccount", token, nil, nil); status != http.StatusOK {
			t.Fatalf("activateAccount: HTTP %d", status)
		}
		rec.wait(t, "an active account", func(e events.Event) bool { return e.Kind == events.Account && e.Active })
	}},
	{"PollNoticesCommits", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		ask, err := atproto.LatestCommits(e.config(c.DID()))
		if err != nil {
			t.Fatal(err)
		}
		p, err := events.NewPoll(events.PollOptions{Latest: ask, Interval: 50 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		rec := newRecorder()
		p.Subscribe(c.DID(), rec.handle)
		run(t, p)
		rec.waitRev(t, latest(t, c).Rev)
		put := mustPut(t, c, key(t), "A", absent)
		if got := rec.waitRev(t, put.Commit.Rev); got.Kind != events.Gap {
			t.Errorf("event = %+v, want a Gap", got)
		}
	}},
}

// wantCommits checks that the commits after the given rev match the wanted events. The commits must
// arrive in order, each exactly once. Each must refer to the previous commit, and there must be no
// Gap event between them.
func wantCommits(t *testing.T, rec *recorder, since string, want []events.Event) {
	t.Helper()
	got := slices.DeleteFunc(rec.commits(), func(e events.Event) bool { return e.Rev <= since })
	if len(got) != len(want) {
		t.Fatalf("%d commits, want %d: %+v", len(got), len(want), got)
	}
	for i, g := range got {
		if g.Rev != want[i].Rev || g.Since != since || !slices.Equal(g.Ops, want[i].Ops) {
			t.Errorf("commit %d: %+v, want %+v since %s", i, g, want[i], since)
		}
		since = g.Rev
	}
	for _, e := range rec.all() {
		if e.Kind == events.Gap && e.Rev != "" {
			t.Errorf("unexpected Gap: %+v", e)
		}
	}
}

func waitConnected(t *testing.T, s events.Source) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !s.Connected(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("not connected")
		}
	}
}

// writeUntilReceived writes until the recorder receives the latest write. A PDS can accept a
// connection before it subscribes to its own events, so the first writes can be missed.
func writeUntilReceived(t *testing.T, c *atproto.Client, rec *recorder) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); ; {
		put := mustPut(t, c, key(t, "heard"), time.Now().String(), atproto.Swap{Any: true})
		for range 40 {
			time.Sleep(50 * time.Millisecond)
			if slices.ContainsFunc(rec.all(), func(e events.Event) bool { return e.Rev == put.Commit.Rev }) {
				return
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("no event for any write; got %+v", rec.all())
		}
	}
}
