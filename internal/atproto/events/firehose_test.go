package events

import (
	"strings"
	"testing"
	"time"

	comatproto "github.com/bluesky-social/indigo/api/atproto"
	"github.com/gorilla/websocket"
	"k8s.io/utils/clock"
	testclock "k8s.io/utils/clock/testing"
)

// firehose is a Firehose that is connected to a fake stream and has one subscriber.
type firehose struct {
	*Firehose
	*recorder
	stream *fakeStream
	acct   *account
	stop   func()
}

// noDelayedGapClock is a real clock, except that timers with the duration gapDelay never fire.
// With an ordinary clock, a slow test could receive an unexpected Gap event.
type noDelayedGapClock struct{ clock.RealClock }

// NewTimer implements clock.Clock.
func (c noDelayedGapClock) NewTimer(d time.Duration) clock.Timer {
	t := c.RealClock.NewTimer(d)
	if d == gapDelay {
		t.Stop()
	}
	return t
}

func newFirehose(t *testing.T, cursor int64, change func(*FirehoseOptions)) *firehose {
	t.Helper()
	h := &firehose{recorder: newRecorder(), stream: newFakeStream(t), acct: newAccount(t)}
	o := FirehoseOptions{Stream: h.stream.stream(), Cursor: cursor}
	o.Clock = noDelayedGapClock{}
	if change != nil {
		change(&o)
	}
	f, err := NewFirehose(o)
	if err != nil {
		t.Fatal(err)
	}
	h.Firehose = f
	f.Subscribe(testDID, h.handle)
	h.stop = start(t, f)
	return h
}

func (h *firehose) sendCommit(t *testing.T, c *conn, m *comatproto.SyncSubscribeRepos_Commit) {
	t.Helper()
	c.send(t, websocket.BinaryMessage, frame(t, "#commit", m))
}

func TestFirehoseDelivers(t *testing.T) {
	h := newFirehose(t, 0, nil)
	c := h.stream.next(t)
	if c.query != "" {
		t.Errorf("the first connection has the query %q, want none", c.query)
	}
	h.want(t, Gap, "")
	a := h.acct.commit(11, "a", "A")
	h.sendCommit(t, c, a)
	e := h.want(t, Commit, a.Rev)
	if len(e.Ops) != 1 || e.Ops[0] != (Op{Action: "create", Collection: testCollection, RKey: "a", CID: a.Ops[0].Cid.String()}) || e.Since != *a.Since {
		t.Errorf("event = %+v, want the creation of record a and the previous rev", e)
	}
	b := h.acct.commit(12, "a", "B")
	h.sendCommit(t, c, b)
	h.want(t, Commit, b.Rev)
	d := h.acct.commit(15, "a", "") // sequence numbers need not be consecutive
	h.sendCommit(t, c, d)
	if e := h.want(t, Commit, d.Rev); e.Ops[0] != (Op{Action: "delete", Collection: testCollection, RKey: "a"}) {
		t.Errorf("event = %+v, want the deletion of record a", e)
	}
	h.sendCommit(t, c, b) // duplicates must be ignored
	h.sendCommit(t, c, d)
	e1 := h.acct.commit(20, "x", "X")
	h.sendCommit(t, c, e1)
	h.want(t, Commit, e1.Rev)
	if h.Cursor() != 20 {
		t.Errorf("cursor = %d, want 20", h.Cursor())
	}
}

func TestFirehoseStreamErrors(t *testing.T) {
	for name, tc := range map[string]struct {
		query string
		gaps  []string
	}{
		"FutureCursor":    {"", []string{"FutureCursor", "connected without"}},
		"ConsumerTooSlow": {"cursor=5", []string{"ConsumerTooSlow"}},
		"SomethingNew":    {"cursor=5", nil},
	} {
		t.Run(name, func(t *testing.T) {
			h := newFirehose(t, 5, nil)
			c := h.stream.next(t)
			if c.query != "cursor=5" {
				t.Errorf("the first connection has the query %q, want cursor=5", c.query)
			}
			h.want(t, Gap, "")
			c.send(t, websocket.BinaryMessage, errorFrame(t, name))
			c = h.stream.next(t)
			if c.query != tc.query {
				t.Errorf("the next connection has the query %q, want %q", c.query, tc.query)
			}
			for _, reason := range tc.gaps {
				if e := h.want(t, Gap, ""); !strings.HasPrefix(e.Reason, reason) {
					t.Errorf("reason %q, want %q", e.Reason, reason)
				}
			}
			a := h.acct.commit(6, "a", "A")
			h.sendCommit(t, c, a)
			h.want(t, Commit, a.Rev)
		})
	}
}

func TestFirehoseOtherMessages(t *testing.T) {
	h := newFirehose(t, 5, nil)
	c := h.stream.next(t)
	h.want(t, Gap, "")
	c.send(t, websocket.BinaryMessage, frame(t, "#info", &comatproto.SyncSubscribeRepos_Info{Name: "OutdatedCursor"}))
	if e := h.want(t, Gap, ""); !strings.HasPrefix(e.Reason, "OutdatedCursor") {
		t.Errorf("event = %+v, want the reason OutdatedCursor", e)
	}
	c.send(t, websocket.BinaryMessage, frame(t, "#info", &comatproto.SyncSubscribeRepos_Info{Name: "Other"}))
	status := "takendown"
	c.send(t, websocket.BinaryMessage, frame(t, "#account", &comatproto.SyncSubscribeRepos_Account{Seq: 6, Did: testDID, Status: &status, Time: "x"}))
	if e := h.want(t, Account, ""); e.Active || e.Status != "takendown" {
		t.Errorf("event = %+v, want a taken-down account", e)
	}
	c.send(t, websocket.BinaryMessage, frame(t, "#sync", &comatproto.SyncSubscribeRepos_Sync{Seq: 7, Did: testDID, Rev: "3kzzzzzzzzz22", Time: "x"}))
	h.want(t, Gap, "3kzzzzzzzzz22")
	c.send(t, websocket.BinaryMessage, frame(t, "#identity", &comatproto.SyncSubscribeRepos_Identity{Seq: 8, Did: testDID, Time: "x"}))
	h.want(t, Identity, "")
	c.send(t, websocket.BinaryMessage, []byte("garbage"))
	if e := h.want(t, Gap, ""); !strings.Contains(e.Reason, "decoded") {
		t.Errorf("event = %+v, want a Gap for an undecodable frame", e)
	}
	if h.Cursor() != 8 {
		t.Errorf("cursor = %d, want 8", h.Cursor())
	}
}

// The Firehose must close a connection that stays silent for the read timeout. It must keep a
// connection open if the server responds to pings.
func TestFirehoseClosesAHungConnection(t *testing.T) {
	h := newFirehose(t, 5, func(o *FirehoseOptions) {
		o.PingEvery, o.ReadTimeout = 10*time.Millisecond, time.Second
	})
	h.want(t, Gap, "")
	h.stream.next(t) // this connection is never read, so it does not respond to pings
	a := h.acct.commit(6, "a", "A")
	var left <-chan struct{}
	for tries, received := 0, false; !received; tries++ {
		if tries == 20 {
			t.Fatal("the firehose closed 20 connections that responded to pings")
		}
		c := h.stream.next(t)
		left = c.answerPings()
		select {
		case <-left: // an overloaded machine can delay the pong beyond the timeout, so retry
			continue
		case <-time.After(1500 * time.Millisecond): // longer than the read timeout
		}
		if c.WriteMessage(websocket.BinaryMessage, frame(t, "#commit", a)) != nil {
			continue // the connection timed out before the write
		}
		select {
		case <-left: // the connection timed out after the write
		case e := <-h.ch:
			if received = true; e.Kind != Commit || e.Rev != a.Rev {
				t.Errorf("got %+v, want the commit %s", e, a.Rev)
			}
		}
	}
	h.stop()
	<-left
	if h.Connected() {
		t.Error("still connected after Run returned")
	}
}

// answerPings responds to pings. The returned channel is closed when the client disconnects.
func (c *conn) answerPings() <-chan struct{} {
	left := make(chan struct{})
	go func() {
		defer close(left)
		for {
			if _, _, err := c.ReadMessage(); err != nil {
				return
			}
		}
	}()
	return left
}

// In this test, the Firehose connects without a cursor. It must send one Gap event immediately, and
// a second one after a short delay. A PDS may start streaming only some time after the handshake,
// so writes in that interval could be missed. The second Gap makes subscribers read those writes
// from the repository.
func TestSecondGapFollowsAConnectionWithoutCursor(t *testing.T) {
	clk := testclock.NewFakeClock(time.Unix(1_800_000_000, 0))
	h := newFirehose(t, 0, func(o *FirehoseOptions) { o.Clock = clk })
	h.stream.next(t)
	h.want(t, Gap, "")
	for !clk.HasWaiters() {
		time.Sleep(time.Millisecond)
	}
	clk.Step(gapDelay)
	h.want(t, Gap, "")
}

func TestNewFirehoseRefusesABadURL(t *testing.T) {
	if _, err := NewFirehose(FirehoseOptions{Stream: Stream{URL: "pds.example"}}); err == nil {
		t.Error("NewFirehose accepted a URL without a scheme")
	}
}

// The Firehose remembers the latest revision of each subscribed repository. After a subscription
// ends, the Firehose must forget that revision, even if the repository has no further events.
func TestFirehoseDropsUnsubscribedRepositories(t *testing.T) {
	t.Parallel()
	f, err := NewFirehose(FirehoseOptions{Stream: Stream{URL: "https://pds.example"}})
	if err != nil {
		t.Fatal(err)
	}
	cancel := f.Subscribe("did:plc:gone", func(Event) {})
	f.Subscribe(testDID, func(Event) {})
	sync := func(seq int64, did string) {
		f.process(t.Context(), &message{position: position{seq: seq}, sync: &comatproto.SyncSubscribeRepos_Sync{Did: did, Rev: "1"}})
	}
	sync(1, "did:plc:gone")
	sync(2, testDID)
	if len(f.revs) != 2 {
		t.Fatalf("revs = %v, want 2 entries", f.revs)
	}
	cancel()
	sync(3, testDID)
	if len(f.revs) != 1 || f.revs[testDID] != "1" {
		t.Errorf("revs after a canceled subscription = %v, want only the remaining account", f.revs)
	}
}
