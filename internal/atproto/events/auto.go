package events

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

// PublicJetstream is the Jetstream that Bluesky operates for everyone.
const PublicJetstream = "wss://jetstream.us-east.bsky.network"

const (
	// While Auto polls, it periodically probes whether the firehose has become quiet. The interval
	// starts at firstProbe and doubles up to lastProbe.
	firstProbe, lastProbe = 5 * time.Minute, 30 * time.Minute
	// probeDuration is how long a probe listens to the firehose, and probeBytes is the most that a
	// probe may read.
	probeDuration, probeBytes = 20 * time.Second, 8 << 10
)

// AutoOptions configures NewAuto.
type AutoOptions struct {
	// Stream describes the PDS. Collections is required, and Latest must be nil.
	Stream
	// Client returns a client for an account on the PDS. It is required.
	Client func(did string) (*atproto.Client, error)
	// Jetstream is the http, https, ws or wss URL of a Jetstream. If it is empty, PublicJetstream is used for a
	// PDS at a public address.
	Jetstream string
	// DisablePublicJetstream prevents the use of PublicJetstream.
	DisablePublicJetstream bool
}

// Auto is a Source that switches between the firehose and polling to limit network traffic. While
// it reads the firehose, it counts the bytes of events that have no subscriber. If those bytes
// exceed an allowance, Auto polls the subscribed repositories until the firehose is quiet again.
// The firehose of a busy PDS can carry gigabytes a day.
//
// While Auto polls, it uses a Jetstream event only as a signal to poll early. Subscribers therefore
// always get verified and complete events. That holds even if the Jetstream is down, lags or omits
// an account.
type Auto struct {
	o         AutoOptions
	hub       *hub
	allowance allowance
	// public is true if the latest connection to the PDS went to a public address.
	public atomic.Bool
	// While Run is running, either firehose or poller is set.
	firehose atomic.Pointer[Firehose]
	poller   atomic.Pointer[poller]

	mu sync.Mutex // guards active
	// active maps each subscribed DID to the time of its last activity. An activity is an observed
	// change of the repository, or a call of Expect.
	active map[string]time.Time
}

var _ Source = (*Auto)(nil)

// NewAuto returns an Auto. Run starts it.
func NewAuto(o AutoOptions) (*Auto, error) {
	s, err := o.complete()
	if err != nil {
		return nil, fmt.Errorf("event source: %w", err)
	}
	o.Stream = s
	if o.Client == nil || len(o.Collections) == 0 {
		return nil, errors.New("event source: AutoOptions.Client and AutoOptions.Collections are required")
	}
	return &Auto{o: o, hub: newHub(), allowance: allowance{bytes: maxAllowance, at: s.Clock.Now()}, active: map[string]time.Time{}}, nil
}

// Subscribe implements Source.
func (a *Auto) Subscribe(did string, h Handler) (cancel func()) {
	unsubscribe := a.hub.subscribe(did, func(e Event) {
		if len(e.Ops) > 0 {
			a.markActive(did)
		}
		h(e)
	})
	return func() {
		unsubscribe()
		if !a.hub.subscribed(did) {
			a.mu.Lock()
			defer a.mu.Unlock()
			delete(a.active, did)
		}
	}
}

// Connected implements Source.
func (a *Auto) Connected() bool { return a.hub.isConnected() }

// Polling reports whether the source has switched to polling because the firehose caused too much
// traffic.
func (a *Auto) Polling() bool { return a.poller.Load() != nil }

// Expect announces that a subscribed account is about to write, so that the account is polled
// frequently for a while.
func (a *Auto) Expect(did string) {
	a.markActive(did)
	if p := a.poller.Load(); p != nil {
		p.trigger(did)
	}
}

func (a *Auto) markActive(did string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active[did] = a.o.Clock.Now()
}

// CatchUp delivers the events of a repository up to rev without waiting for the stream or the next poll.
func (a *Auto) CatchUp(ctx context.Context, did, rev string) error {
	if p := a.poller.Load(); p != nil {
		return p.catchUp(ctx, did, rev)
	}
	if f := a.firehose.Load(); f != nil {
		return f.CatchUp(ctx, did, rev)
	}
	return fmt.Errorf("catch up: %w", ErrNoCursor)
}

// Run implements Source.
func (a *Auto) Run(ctx context.Context) error {
	log := klog.FromContext(ctx).WithValues("pds", a.o.URL)
	for a.stream(ctx); ctx.Err() == nil; a.stream(ctx) {
		log.Info("The firehose is too busy or is blocked, polling instead", "jetstream", a.jetstream())
		a.poll(ctx)
		if ctx.Err() == nil {
			log.Info("The firehose is quiet, reading it again")
		}
	}
	a.hub.setConnected(false)
	return nil
}

// stream reads the firehose until the allowance is used up or ctx is canceled. The allowance also limits the
// backlog that is replayed after an outage.
func (a *Auto) stream(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := a.pdsStream()
	s.Latest = a.latest
	f := firehoseFor(FirehoseOptions{Stream: s}, a.hub)
	f.meter = func(bytes int, m *message) {
		if a.spend(a.cost(bytes, m)) < 0 {
			cancel()
		}
	}
	a.firehose.Store(f)
	defer a.firehose.Store(nil)
	_ = f.Run(ctx) // Run always returns nil
}

// latest reads the latest commit of a repository for the backstop of the firehose.
func (a *Auto) latest(ctx context.Context, did string) (atproto.Commit, error) {
	client, err := a.o.Client(did)
	if err != nil {
		return atproto.Commit{}, err
	}
	return client.LatestCommit(ctx)
}

// quiet listens to the firehose for a short time, and reports whether the traffic stayed within the
// allowance.
func (a *Auto) quiet(ctx context.Context) bool {
	left := min(a.spend(0), probeBytes)
	if left < 0 {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k, err := a.pdsStream().dial(ctx, subscribeRepos)
	if err != nil {
		return false
	}
	defer k.close()
	busy := make(chan struct{})
	go func() {
		defer close(busy)
		defer cancel()
		for left >= 0 {
			frame, err := k.read(websocket.BinaryMessage)
			if err != nil {
				return
			}
			m, _ := decodeFrame(frame) // a frame that cannot be decoded has its full cost
			cost := a.cost(len(frame), m)
			left = min(left-cost, a.spend(cost))
		}
	}()
	quiet := sleep.On(ctx, a.o.Clock, probeDuration) == nil
	cancel()
	<-busy
	return quiet
}

// jetstream returns the URL of the Jetstream to use, or "".
func (a *Auto) jetstream() string {
	if a.o.Jetstream == "" && !a.o.DisablePublicJetstream && a.public.Load() {
		return PublicJetstream
	}
	return a.o.Jetstream
}

// pdsStream returns the options for connecting to the PDS. Their dialer checks on each connection
// whether the PDS's address is public, and stores the result in a.public.
func (a *Auto) pdsStream() Stream {
	s := a.o.Stream
	s.Dialer = addressRecorder{Dialer: s.Dialer, public: &a.public}
	return s
}

type addressRecorder struct {
	pdsnet.Dialer
	public *atomic.Bool
}

// DialContext implements pdsnet.Dialer.
func (d addressRecorder) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := d.Dialer.DialContext(ctx, network, address)
	if err == nil {
		remote, ok := conn.RemoteAddr().(*net.TCPAddr)
		d.public.Store(ok && publicaddr.Is(remote.AddrPort().Addr().Unmap()))
	}
	return conn, err
}

// httpScheme converts a ws or wss URL to the form that Stream requires.
func httpScheme(url string) string {
	if rest, ok := strings.CutPrefix(url, "ws"); ok {
		return "http" + rest
	}
	return url
}
