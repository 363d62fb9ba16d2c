package events_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/testutil/testjetstream"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

// network is a dialer that connects only to loopback addresses. It counts the bytes that are read
// from its connections.
type network struct {
	// If remote is set, every connection reports it as the peer's address.
	remote net.IP
	// While down is true, new connections are refused.
	down atomic.Bool
	read atomic.Int64

	mu      sync.Mutex // guards the fields below
	conns   []net.Conn
	outside []string // the refused addresses that are not on loopback
}

func (n *network) DialContext(ctx context.Context, kind, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if host, _, _ := net.SplitHostPort(address); host != "localhost" && host != "127.0.0.1" {
		n.outside = append(n.outside, address)
		return nil, errors.New("not on loopback")
	}
	if n.down.Load() {
		return nil, errors.New("the network is down")
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, kind, address)
	if err != nil {
		return nil, err
	}
	n.conns = append(n.conns, conn)
	return countedConn{conn, n}, nil
}

func (n *network) cut() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down.Store(true)
	for _, conn := range n.conns {
		_ = conn.Close()
	}
}

type countedConn struct {
	net.Conn
	n *network
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.n.read.Add(int64(n))
	return n, err
}

func (c countedConn) RemoteAddr() net.Addr {
	if c.n.remote != nil {
		return &net.TCPAddr{IP: c.n.remote, Port: 443}
	}
	return c.Conn.RemoteAddr()
}

// autoEnv is a test environment for the event source Auto. The source has one subscription, for the
// account alice. The source's clock moves only if the test advances it.
type autoEnv struct {
	*events.Auto
	network
	pds             *testpds.Server
	alice, stranger *testpds.Client
	clock           *testclock.FakeClock
	events          chan events.Event
}

func startAuto(t *testing.T, start func(testing.TB, testpds.Options) *testpds.Server, change func(*autoEnv, *events.AutoOptions)) *autoEnv {
	t.Helper()
	e := &autoEnv{pds: start(t, testpds.Options{Accounts: []string{"alice", "stranger"}}), clock: testclock.NewFakeClock(time.Now()), events: make(chan events.Event, 1000)}
	e.alice, e.stranger = e.pds.Clients()["alice"], e.pds.Clients()["stranger"]
	client := &http.Client{Transport: &http.Transport{DialContext: e.DialContext}}
	t.Cleanup(client.CloseIdleConnections)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	o := events.AutoOptions{
		Stream: events.Stream{URL: e.pds.URL, Collections: []string{lexicons.Infra, lexicons.MarketRFP}, Dialer: &e.network, Clock: e.clock},
		Client: func(did string) (*atproto.Client, error) {
			return atproto.NewClient(atproto.Config{PDS: e.pds.URL, PLCURL: e.pds.PLCURL, DID: did, HTTP: client})
		},
	}
	if change != nil {
		change(e, &o)
	}
	var err error
	e.Auto, err = events.NewAuto(o)
	require.NoError(t, err)
	e.Subscribe(e.alice.DID, func(ev events.Event) { e.events <- ev })
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = e.Run(t.Context()) })
	require.Equal(t, events.Gap, e.next(t).Kind)
	return e
}

func (e *autoEnv) next(t *testing.T) events.Event {
	t.Helper()
	waitFor(t, "an event", func() bool { return len(e.events) > 0 })
	return <-e.events
}

// stepUntil advances the clock until a condition is true.
func (e *autoEnv) stepUntil(t *testing.T, step time.Duration, what string, done func() bool) {
	t.Helper()
	waitFor(t, what, func() bool {
		if done() {
			return true
		}
		e.clock.Step(step)
		return false
	})
}

// nextPolled advances the clock until an event arrives.
func (e *autoEnv) nextPolled(t *testing.T) events.Event {
	t.Helper()
	e.stepUntil(t, 5*time.Second, "a poll", func() bool { return len(e.events) > 0 })
	return <-e.events
}

// flood publishes posts from another account until the source switches from the firehose to
// polling. It then waits for the Gap event that follows the switch.
func (e *autoEnv) flood(t *testing.T) {
	t.Helper()
	waitFor(t, "polling", func() bool {
		e.stranger.Post(t, 200)
		return e.Polling()
	})
	require.Equal(t, events.Gap, e.next(t).Kind)
}

// catchUp calls CatchUp for alice's latest commit, and returns the resulting event.
func (e *autoEnv) catchUp(t *testing.T) events.Event {
	t.Helper()
	rev, err := e.alice.Rev(t.Context())
	require.NoError(t, err)
	require.NoError(t, e.CatchUp(t.Context(), e.alice.DID, rev))
	ev := e.next(t)
	require.Equal(t, rev, ev.Rev)
	return ev
}

func opsOf(ev events.Event) (ops []string) {
	for _, op := range ev.Ops {
		ops = append(ops, op.Action+" "+op.RKey)
	}
	slices.Sort(ops)
	return ops
}

func TestAutoLeavesABusyFirehoseAndReturns(t *testing.T) {
	e := startAuto(t, testpds.StartDev, nil)
	e.alice.Put(t, lexicons.Infra, "quiet", map[string]any{})
	require.Equal(t, []string{"create quiet"}, opsOf(e.next(t)))
	require.False(t, e.Polling())

	e.flood(t)
	before := e.read.Load()
	e.stranger.Post(t, 1000)
	e.alice.Put(t, lexicons.Infra, "busy", map[string]any{})
	require.Equal(t, []string{"create busy"}, opsOf(e.nextPolled(t)))
	require.Less(t, e.read.Load()-before, int64(30_000), "bytes read while a stranger wrote 1,000 posts")
	require.True(t, e.Connected())

	e.stepUntil(t, time.Minute, "the return to the firehose", func() bool { return !e.Polling() })
	require.Equal(t, events.Gap, e.next(t).Kind)
	e.alice.Put(t, lexicons.Infra, "again", map[string]any{})
	for ev := e.next(t); ev.Kind == events.Gap || !slices.Equal(opsOf(ev), []string{"create again"}); {
		ev = e.next(t)
	}
}

func TestAutoPollsExactChanges(t *testing.T) {
	for name, start := range map[string]func(testing.TB, testpds.Options) *testpds.Server{
		"embedded": testpds.StartDev, "without proofs of absence": testpds.StartOther,
	} {
		t.Run(name, func(t *testing.T) {
			e := startAuto(t, start, func(e *autoEnv, _ *events.AutoOptions) {
				e.alice.Post(t, 1000)
				for i := range 60 {
					e.alice.Put(t, lexicons.Infra, fmt.Sprint("r", i), map[string]any{})
				}
			})
			e.flood(t)

			before := e.read.Load()
			e.alice.Post(t, 200)
			posts := e.catchUp(t)
			require.Equal(t, events.Commit, posts.Kind, "the owner's posts must not cause a resync")
			require.Empty(t, posts.Ops)
			require.Less(t, e.read.Load()-before, int64(20_000), "bytes read for 200 posts of the owner")

			e.alice.Put(t, lexicons.Infra, "r17", map[string]any{"changed": true})
			e.alice.Delete(t, lexicons.Infra, "r42")
			e.alice.Put(t, lexicons.MarketRFP, "new", map[string]any{})
			e.alice.Put(t, lexicons.Infra+"Other", "ignored", map[string]any{})
			changes := e.catchUp(t)
			require.Equal(t, []string{"create new", "delete r42", "update r17"}, opsOf(changes))
			require.Equal(t, posts.Rev, changes.Since)
			require.True(t, changes.Polled)
		})
	}
}

func TestAutoUsesAJetstream(t *testing.T) {
	e := startAuto(t, testpds.StartDev, func(e *autoEnv, o *events.AutoOptions) {
		jetstream := httptest.NewServer(testjetstream.Handler(t, e.pds.URL))
		t.Cleanup(jetstream.Close)
		o.Jetstream = strings.Replace(jetstream.URL, "http", "ws", 1)
	})
	e.flood(t)
	for _, rkey := range []string{"first", "second", "third"} { // the fake clock does not advance, so only the Jetstream can trigger a poll
		e.alice.Put(t, lexicons.MarketRFP, rkey, map[string]any{})
		require.Equal(t, []string{"create " + rkey}, opsOf(e.next(t)))
	}
}

func TestAutoDoesNotDependOnTheJetstream(t *testing.T) {
	for name, handler := range map[string]http.Handler{"down": http.NotFoundHandler(), "without the account": testjetstream.Handler(t)} {
		t.Run(name, func(t *testing.T) {
			jetstream := httptest.NewServer(handler)
			t.Cleanup(jetstream.Close)
			e := startAuto(t, testpds.StartDev, func(_ *autoEnv, o *events.AutoOptions) { o.Jetstream = jetstream.URL })
			e.flood(t)
			e.alice.Put(t, lexicons.MarketRFP, "a", map[string]any{})
			require.Equal(t, []string{"create a"}, opsOf(e.nextPolled(t)))
		})
	}
}

func TestAutoUsesThePublicJetstreamOnlyForAPublicPDS(t *testing.T) {
	for name, c := range map[string]struct {
		address        string
		disabled, want bool
	}{
		"public":   {address: "11.0.0.1", want: true},
		"disabled": {address: "11.0.0.1", disabled: true},
		"private":  {address: "192.168.1.2"},
	} {
		t.Run(name, func(t *testing.T) {
			e := startAuto(t, testpds.StartDev, func(e *autoEnv, o *events.AutoOptions) {
				e.remote, o.DisablePublicJetstream = net.ParseIP(c.address), c.disabled
			})
			e.flood(t)
			e.alice.Post(t, 1)
			e.catchUp(t)
			dialed := func() bool {
				e.mu.Lock()
				defer e.mu.Unlock()
				return len(e.outside) > 0
			}
			if c.want {
				waitFor(t, "an attempt to reach the public Jetstream", dialed)
			}
			require.Equal(t, c.want, dialed())
		})
	}
}

func TestAutoPollsAnAccountsState(t *testing.T) {
	e := startAuto(t, testpds.StartDev, nil)
	e.flood(t)
	for _, active := range []bool{false, true} {
		method := map[bool]string{false: "deactivateAccount", true: "activateAccount"}[active]
		var input any
		if !active {
			input = map[string]any{}
		}
		require.NoError(t, e.alice.Procedure(t.Context(), "com.atproto.server."+method, input, nil))
		e.Expect(e.alice.DID)
		ev := e.next(t)
		require.Equal(t, events.Account, ev.Kind)
		require.Equal(t, active, ev.Active)
	}
}

func TestBacklogIsNotReplayedAfterALongOutage(t *testing.T) {
	e := startAuto(t, testpds.StartDev, nil)
	e.alice.Post(t, 1)
	e.next(t) // the firehose now has a cursor
	e.cut()
	waitFor(t, "the disconnection", func() bool { return !e.Connected() })
	e.stranger.Post(t, 400)
	e.clock.Step(8 * time.Hour)
	before := e.read.Load()
	e.down.Store(false)
	require.Equal(t, events.Gap, e.nextPolled(t).Kind)
	e.alice.Put(t, lexicons.Infra, "a", map[string]any{})
	for len(e.next(t).Ops) == 0 {
		continue
	}
	require.Less(t, e.read.Load()-before, int64(20_000), "bytes read after the outage")
}

func waitFor(t *testing.T, what string, done func() bool) {
	t.Helper()
	testwait.Until(t, what, func() error {
		if !done() {
			return errors.New("not yet")
		}
		return nil
	})
}

// countPolls sends the polls through a proxy that counts those of alice.
func countPolls(t *testing.T, e *autoEnv, o *events.AutoOptions, polls *atomic.Int32) {
	t.Helper()
	target, err := url.Parse(e.pds.URL)
	require.NoError(t, err)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "getLatestCommit") && r.FormValue("did") == e.alice.DID {
			polls.Add(1)
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	o.Client = func(did string) (*atproto.Client, error) {
		return atproto.NewClient(atproto.Config{PDS: front.URL, PLCURL: e.pds.PLCURL, DID: did, HTTP: front.Client()})
	}
}

func TestFollowingAnotherAccountPollsOnlyThatAccount(t *testing.T) {
	var polls atomic.Int32
	e := startAuto(t, testpds.StartDev, func(e *autoEnv, o *events.AutoOptions) {
		jetstream := httptest.NewServer(testjetstream.Handler(t, e.pds.URL))
		t.Cleanup(jetstream.Close)
		o.Jetstream = jetstream.URL
		countPolls(t, e, o, &polls)
	})
	e.flood(t)
	e.alice.Put(t, lexicons.MarketRFP, "first", map[string]any{})
	e.next(t) // The clock stands still, so the Jetstream is connected.
	before := polls.Load()
	const strangers = 10
	for i := range strangers {
		changed := make(chan events.Event, 100)
		cancel := e.Subscribe(e.stranger.DID, func(ev events.Event) { changed <- ev })
		waitFor(t, "an event through the new connection", func() bool {
			e.stranger.Put(t, lexicons.MarketRFP, "r", map[string]any{"i": i, "at": time.Now().String()})
			return len(changed) > 0 && len((<-changed).Ops) > 0
		})
		cancel()
	}
	require.Less(t, polls.Load()-before, int32(strangers/2), "polls of alice")
}

func TestAutoPollsWhileTheFirehoseIsDown(t *testing.T) {
	e := startAuto(t, testpds.StartDev, func(e *autoEnv, o *events.AutoOptions) { countPolls(t, e, o, new(atomic.Int32)) })
	e.cut() // The polls take another route.
	waitFor(t, "the disconnection", func() bool { return !e.Connected() })
	e.alice.Put(t, lexicons.MarketRFP, "a", map[string]any{})
	rev, err := e.alice.Rev(t.Context())
	require.NoError(t, err)
	for e.nextPolled(t).Rev != rev {
		continue
	}
	require.False(t, e.Polling())
}
