package events

import (
	"fmt"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/utils/clock"
	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testsleep"
)

func newJetstream(t *testing.T, clk clock.WithTicker) (*Jetstream, *fakeStream) {
	t.Helper()
	f := newFakeStream(t)
	o := JetstreamOptions{Stream: f.stream()}
	if clk != nil {
		o.Clock = clk
	}
	j, err := NewJetstream(o)
	if err != nil {
		t.Fatal(err)
	}
	return j, f
}

func (c *conn) sendJSON(t *testing.T, format string, args ...any) {
	t.Helper()
	c.send(t, websocket.TextMessage, fmt.Appendf(nil, format, args...))
}

func commitJSON(us int64, rev, collection string) string {
	return fmt.Sprintf(`{"did":%q,"time_us":%d,"kind":"commit","commit":{"rev":%q,"operation":"create","collection":%q,"rkey":"a","cid":"bafy"}}`, testDID, us, rev, collection)
}

func wantQuery(t *testing.T, c *conn, dids []string, cursor string) {
	t.Helper()
	q, err := url.ParseQuery(c.query)
	if err != nil || !slices.Equal(q["wantedDids"], dids) || q.Get("wantedCollections") != testCollection || q.Get("cursor") != cursor {
		t.Errorf("the connection has the query %v, %v; want %v at %q", q, err, dids, cursor)
	}
}

func TestJetstreamDelivers(t *testing.T) {
	j, f := newJetstream(t, nil)
	stop := start(t, j) // the source connects only after the first subscription
	r := newRecorder()
	j.Subscribe(testDID, r.handle)
	c := f.next(t)
	wantQuery(t, c, []string{testDID}, "")
	r.want(t, Gap, "")
	c.sendJSON(t, "%s", commitJSON(20_000_000, "1", testCollection))
	if e := r.want(t, Commit, "1"); len(e.Ops) != 1 || e.Ops[0] != (Op{Action: "create", Collection: testCollection, RKey: "a", CID: "bafy"}) {
		t.Errorf("event = %+v, want the creation of record a", e)
	}
	c.sendJSON(t, "%s", commitJSON(21_000_000, "2", "other.collection.x"))
	c.sendJSON(t, `{"did":%q,"time_us":22000000,"kind":"account","account":{"active":false,"status":"takendown"}}`, testDID)
	if e := r.want(t, Account, ""); e.Active || e.Status != "takendown" {
		t.Errorf("event = %+v, want a taken-down account", e)
	}
	c.sendJSON(t, `{"did":%q,"time_us":22500000,"kind":"account","account":{"active":true}}`, testDID)
	if e := r.want(t, Account, ""); !e.Active {
		t.Errorf("event = %+v, want an active account", e)
	}
	r.want(t, Gap, "")
	c.sendJSON(t, `{"did":%q,"time_us":23000000,"kind":"identity"}`, testDID)
	r.want(t, Identity, "")
	c.sendJSON(t, `{"did":`)
	r.want(t, Gap, "")

	// When the connection closes, the source must reconnect without sending a Gap event. Its new
	// cursor must be slightly earlier than the last event that it received.
	_ = c.Close()
	c = f.next(t)
	wantQuery(t, c, []string{testDID}, "18000000")
	c.sendJSON(t, "%s", commitJSON(24_000_000, "3", testCollection))
	r.want(t, Commit, "3")

	// Subscribing to a new DID must make the source reconnect with an updated DID filter. Only the
	// new subscriber must receive a Gap event.
	r2 := newRecorder()
	cancel := j.Subscribe("did:zzz", r2.handle)
	c = f.next(t)
	wantQuery(t, c, []string{testDID, "did:zzz"}, "19000000")
	r2.want(t, Gap, "")
	cancel()
	wantQuery(t, f.next(t), []string{testDID}, "19000000")
	stop()
	r.none(t)
}

func TestLongJetstreamOutageIsAGap(t *testing.T) {
	clk := testclock.NewFakeClock(time.Unix(1_800_000_000, 0))
	j, f := newJetstream(t, clk)
	r := newRecorder()
	j.Subscribe(testDID, r.handle)
	start(t, j)
	c := f.next(t)
	r.want(t, Gap, "")
	c.sendJSON(t, "%s", commitJSON(20_000_000, "1", testCollection))
	r.want(t, Commit, "1")
	_ = c.Close()
	for !clk.HasWaiters() { // wait for the backoff timer
		time.Sleep(time.Millisecond)
	}
	clk.Step(time.Hour)
	wantQuery(t, f.next(t), []string{testDID}, "")
	r.want(t, Gap, "")
}

func TestJetstreamSleepIsAGap(t *testing.T) {
	timers := testclock.NewFakeClock(time.Unix(1_800_000_000, 0))
	machine := &testsleep.Clock{WithTicker: timers}
	j, f := newJetstream(t, machine)
	r := newRecorder()
	j.Subscribe(testDID, func(e Event) {
		if e.Kind == Commit {
			machine.Sleep(time.Hour)
		}
		r.handle(e)
	})
	start(t, j)
	c := f.next(t)
	r.want(t, Gap, "")
	c.sendJSON(t, "%s", commitJSON(20_000_000, "1", testCollection))
	r.want(t, Commit, "1")
	_ = c.Close()
	for !timers.HasWaiters() { // wait for the backoff timer
		time.Sleep(time.Millisecond)
	}
	timers.Step(time.Minute)
	f.next(t)
	r.want(t, Gap, "")
}

// If the DID filter is too long for the URL, the source must send the filter in a websocket message
// instead.
func TestJetstreamSendsALongFilter(t *testing.T) {
	j, f := newJetstream(t, nil)
	var dids []string
	for i := range maxDIDsInURL + 1 {
		dids = append(dids, fmt.Sprintf("did:plc:%024d", i))
		j.Subscribe(dids[i], func(Event) {})
	}
	start(t, j)
	c := f.next(t)
	if q, err := url.ParseQuery(c.query); err != nil || q.Get("requireHello") != "true" || q["wantedDids"] != nil {
		t.Errorf("the connection has the query %s, want requireHello and no DIDs", c.query)
	}
	var got struct {
		Type    string
		Payload struct{ WantedDids, WantedCollections []string }
	}
	if err := c.ReadJSON(&got); err != nil {
		t.Fatal(err)
	}
	if got.Type != "options_update" || !slices.Equal(got.Payload.WantedDids, dids) || !slices.Equal(got.Payload.WantedCollections, []string{testCollection}) {
		t.Errorf("message = %+v, want an options_update with all DIDs and the collection", got)
	}
}

// TestJetstreamOmitsAnOversizedFilter checks that the source uses no DID filter if it has more than
// maxDIDs subscriptions.
func TestJetstreamOmitsAnOversizedFilter(t *testing.T) {
	j, f := newJetstream(t, nil)
	for i := range maxDIDs + 1 {
		j.Subscribe(fmt.Sprintf("did:plc:%024d", i), func(Event) {})
	}
	start(t, j)
	q, err := url.ParseQuery(f.next(t).query)
	if err != nil || q.Get("requireHello") != "" || q["wantedDids"] != nil || q.Get("wantedCollections") != testCollection {
		t.Errorf("the connection has the query %v, %v; want only a collection filter", q, err)
	}
}

// Everybody is the wildcard for all accounts. When a caller subscribes to it, the source must
// connect without a DID filter and replay recent events.
func TestJetstreamSubscribesToEverybody(t *testing.T) {
	clk := testclock.NewFakeClock(time.Unix(10_000, 0))
	j, f := newJetstream(t, clk)
	start(t, j)
	r := newRecorder()
	j.Subscribe(Everybody, r.handle)
	c := f.next(t)
	wantQuery(t, c, nil, "9400000000")
	r.want(t, Gap, "")
	c.sendJSON(t, "%s", commitJSON(10_001_000_000, "1", testCollection))
	if e := r.want(t, Commit, "1"); e.DID != testDID {
		t.Errorf("event = %+v, want the DID of the commit's account", e)
	}
}
