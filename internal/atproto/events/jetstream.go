package events

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

// JetstreamOptions configures NewJetstream.
type JetstreamOptions struct {
	Stream
	// Overlap moves the start of a new connection back in time, relative to the last received
	// event. This is necessary because the new connection may reach another Jetstream server, and
	// each server has its own clock. Events in the overlap are delivered twice. Overlap defaults to
	// 5 seconds.
	Overlap time.Duration
	// MaxDowntime is the age beyond which a new connection drops the cursor and causes a Gap. A Jetstream
	// scans the whole network's events to replay even one account. It defaults to 10 minutes.
	MaxDowntime time.Duration
	// NoReplay makes every connection start with the live events and a Gap.
	NoReplay bool
}

// Jetstream is a Source that reads JSON events from a Jetstream server
// (https://github.com/bluesky-social/jetstream). The server filters the events by DID and
// collection. The events contain no proofs, so they cannot be verified. They also lack the previous
// rev, so a missing event cannot be detected.
type Jetstream struct {
	o        JetstreamOptions
	hub      *hub
	errorLog throttledLogger

	mu sync.Mutex // guards the fields below
	// cursor is the time_us field of the last event, or 0. receivedAt is when that event arrived.
	cursor     int64
	receivedAt time.Time
}

var _ Source = (*Jetstream)(nil)

// NewJetstream returns a Jetstream. Run starts it. The URL can also have the scheme ws or wss.
func NewJetstream(o JetstreamOptions) (*Jetstream, error) {
	o.URL = httpScheme(o.URL)
	s, err := o.complete()
	if err != nil {
		return nil, fmt.Errorf("jetstream: %w", err)
	}
	o.Stream = s
	if o.Overlap <= 0 {
		o.Overlap = 5 * time.Second
	}
	if o.MaxDowntime <= 0 {
		o.MaxDowntime = 10 * time.Minute
	}
	return &Jetstream{o: o, hub: newHub()}, nil
}

// Subscribe implements Source.
func (j *Jetstream) Subscribe(did string, h Handler) (cancel func()) { return j.hub.subscribe(did, h) }

// Connected implements Source.
func (j *Jetstream) Connected() bool { return j.hub.isConnected() }

// Run implements Source. It returns nil when ctx is done.
func (j *Jetstream) Run(ctx context.Context) error {
	log := klog.FromContext(ctx).WithValues("jetstream", j.o.URL)
	defer j.o.startBackstop(ctx, j.hub)()
	wait := backoff{min: j.o.MinBackoff, max: j.o.MaxBackoff}
	for ctx.Err() == nil {
		dids := j.hub.dids()
		if len(dids) == 0 {
			// An empty DID filter would request the events of all accounts.
			j.hub.wait(ctx)
			continue
		}
		begin := j.o.Clock.Now()
		received, err := j.session(ctx, dids)
		j.hub.setConnected(false)
		if received || j.o.Clock.Since(begin) > j.o.MaxBackoff {
			wait.reset()
		}
		if err == nil {
			continue // the set of DIDs has changed, so reconnect immediately
		}
		pause := wait.pause()
		log.V(2).Info("Jetstream disconnected", "err", err, "retryIn", pause)
		_ = sleep.On(ctx, j.o.Clock, pause) // The loop checks the context.
	}
	return nil
}

// session opens one connection and reads its events. If the set of DIDs changes, a new connection
// is required. The method then returns without an error.
func (j *Jetstream) session(ctx context.Context, dids []string) (received bool, err error) {
	if slices.Contains(dids, Everybody) || len(dids) > maxDIDs {
		dids = nil // request all events, and filter them locally
	}
	path, missed := j.resume(dids)
	k, err := j.o.dial(ctx, path)
	if err != nil {
		return false, err
	}
	if len(dids) > maxDIDsInURL {
		if err := k.conn.WriteJSON(j.filter(dids)); err != nil {
			k.close()
			return false, fmt.Errorf("send the filter: %w", err)
		}
	}
	// The following goroutine closes the connection when the set of DIDs changes. That interrupts
	// the read below.
	ctx, cancel := context.WithCancel(ctx)
	changed := make(chan bool, 1)
	go func() {
		select {
		case <-j.hub.changed:
			_ = k.conn.Close()
			changed <- true
		case <-ctx.Done():
			changed <- false
		}
	}()
	defer func() {
		cancel()
		if <-changed {
			err = nil
		}
		k.close()
	}()
	if missed {
		j.hub.gapAll("disconnected for too long")
	}
	j.hub.setConnected(true)
	for {
		b, err := k.read(websocket.TextMessage)
		if err != nil {
			return received, fmt.Errorf("read: %w", err)
		}
		received = true
		j.receive(ctx, b)
	}
}

// Up to maxDIDsInURL DIDs are sent in the URL, and a longer list is sent in a message. Jetstream
// does not accept a filter with more than maxDIDs.
const maxDIDsInURL, maxDIDs = 100, 10_000

// filter returns the options_update message. If the URL contains requireHello, Jetstream sends no
// events until it has received this message.
func (j *Jetstream) filter(dids []string) any {
	return map[string]any{"type": "options_update", "payload": map[string]any{
		"wantedCollections": j.o.Collections, "wantedDids": dids, "maxMessageSizeBytes": 0,
	}}
}

// resume returns the path and query for the next connection. The boolean is true if events may have
// been lost since the previous connection.
func (j *Jetstream) resume(dids []string) (path string, missed bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	q := url.Values{"wantedCollections": j.o.Collections}
	if len(dids) > maxDIDsInURL {
		q.Set("requireHello", "true") // the filter follows in a message
	} else {
		q["wantedDids"] = dids
	}
	if awake.Elapsed(j.receivedAt, j.o.Clock.Now()) > j.o.MaxDowntime {
		j.cursor = 0
	}
	switch {
	case j.o.NoReplay:
		return "/subscribe?" + q.Encode(), true
	case j.cursor > 0:
		q.Set("cursor", strconv.FormatInt(max(1, j.cursor-j.o.Overlap.Microseconds()), 10))
	case len(dids) == 0: // replay recent events, because a subscriber cannot resync all repositories after a Gap
		q.Set("cursor", strconv.FormatInt(j.o.Clock.Now().Add(-j.o.MaxDowntime).UnixMicro(), 10))
	}
	return "/subscribe?" + q.Encode(), j.cursor == 0
}

// jetstreamEvent is one message.
type jetstreamEvent struct {
	DID    string `json:"did"`
	TimeUS int64  `json:"time_us"`
	Kind   string `json:"kind"`
	Commit *struct {
		Rev        string `json:"rev"`
		Operation  string `json:"operation"`
		Collection string `json:"collection"`
		RKey       string `json:"rkey"`
		CID        string `json:"cid"`
	} `json:"commit"`
	Account *struct {
		Active bool   `json:"active"`
		Status string `json:"status"`
	} `json:"account"`
}

func (j *Jetstream) receive(ctx context.Context, b []byte) {
	arrived := j.o.Clock.Now() // the machine can sleep while a handler runs
	var e jetstreamEvent
	if err := json.Unmarshal(b, &e); err != nil {
		j.hub.gapAll("an event could not be decoded")
		j.errorLog.log(ctx, j.o.Clock, err, "Failed to decode a Jetstream event", "jetstream", j.o.URL)
		return
	}
	switch {
	case e.Commit != nil && wanted(j.o.Collections, e.Commit.Collection):
		c := e.Commit
		j.hub.deliver(Event{Kind: Commit, DID: e.DID, Rev: c.Rev, Ops: []Op{
			{Action: c.Operation, Collection: c.Collection, RKey: c.RKey, CID: c.CID},
		}})
	case e.Account != nil:
		j.hub.deliver(Event{Kind: Account, DID: e.DID, Active: e.Account.Active, Status: e.Account.Status})
		if e.Account.Active { // a PDS then sends a #sync event, which Jetstream does not forward
			j.hub.deliver(Event{Kind: Gap, DID: e.DID, Reason: "the account was activated, so its repository may have been replaced"})
		}
	case e.Kind == "identity":
		j.hub.deliver(Event{Kind: Identity, DID: e.DID})
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cursor, j.receivedAt = max(j.cursor, e.TimeUS), arrived
}
