package events

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// FirehoseOptions of NewFirehose.
type FirehoseOptions struct {
	Stream
	// Cursor to begin with, 0: none.
	Cursor int64
}

// Firehose is the Source over com.atproto.sync.subscribeRepos: one connection
// for all subscribed repositories of a PDS. It remembers the sequence number of
// the last event and asks for what came after it when it reconnects.
type Firehose struct {
	o          FirehoseOptions
	hub        *hub
	complaints throttledLogger
	// meter is called with the size of each frame or refused handshake of the main connection. m is nil if there
	// is no message.
	meter func(bytes int, m *message)
	// heard is when the main connection last received a frame. Only Run uses it.
	heard time.Time

	// mu serializes the processing of messages, whichever connection they come
	// from, and guards the fields below.
	mu sync.Mutex
	// cursor is the sequence number of the last message that was processed; 0:
	// none. A message that is not after it has been seen.
	cursor int64
	// revs holds the last rev of each subscribed repository since its last Gap; until
	// the next message also of those whose subscription has ended.
	revs map[string]string
	// progress is closed and replaced when a message was processed.
	progress chan struct{}
}

var _ Source = (*Firehose)(nil)

// NewFirehose makes a Firehose; Run starts it.
func NewFirehose(o FirehoseOptions) (*Firehose, error) {
	s, err := o.complete()
	if err != nil {
		return nil, fmt.Errorf("firehose: %w", err)
	}
	o.Stream = s
	return firehoseFor(o, newHub()), nil
}

// firehoseFor returns a Firehose for complete options and existing subscriptions.
func firehoseFor(o FirehoseOptions, subscriptions *hub) *Firehose {
	return &Firehose{
		o: o, hub: subscriptions, meter: func(int, *message) {}, heard: o.Clock.Now(),
		cursor: o.Cursor, revs: map[string]string{}, progress: make(chan struct{}),
	}
}

// Subscribe implements Source.
func (f *Firehose) Subscribe(did string, h Handler) (cancel func()) { return f.hub.subscribe(did, h) }

// Connected implements Source.
func (f *Firehose) Connected() bool { return f.hub.isConnected() }

// Cursor is the sequence number of the last message; 0: none yet.
func (f *Firehose) Cursor() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cursor
}

// Run implements Source. It returns nil when ctx ended.
func (f *Firehose) Run(ctx context.Context) error {
	log := klog.FromContext(ctx).WithValues("firehose", f.o.URL)
	wait := backoff{min: f.o.MinBackoff, max: f.o.MaxBackoff}
	for ctx.Err() == nil {
		begin := f.o.Clock.Now()
		received, err := f.session(ctx)
		f.hub.setConnected(false)
		if received || f.o.Clock.Since(begin) > f.o.MaxBackoff {
			wait.reset()
		}
		pause := wait.pause()
		log.V(2).Info("Firehose disconnected", "err", err, "retryIn", pause)
		sleep(ctx, f.o.Clock, pause)
	}
	return nil
}

// session connects and processes messages until the connection ends. received
// tells whether there were any.
func (f *Firehose) session(ctx context.Context) (received bool, err error) {
	if awake.Elapsed(f.heard, f.o.Clock.Now()) > maxReplay {
		f.forgetCursor()
	}
	anew := f.Cursor() == 0
	k, err := f.connect(ctx)
	if errors.Is(err, websocket.ErrBadHandshake) {
		f.meter(handshakeBytes, nil)
	}
	if err != nil {
		return false, err
	}
	defer k.close()
	if anew {
		f.hub.gapAll(reasonAnew)
		defer f.settle(ctx)()
	}
	f.hub.setConnected(true)
	for ctx.Err() == nil {
		b, err := k.read(websocket.BinaryMessage)
		if err != nil {
			return received, fmt.Errorf("read: %w", err)
		}
		f.heard = f.o.Clock.Now()
		if err := f.receive(ctx, b); err != nil {
			return received, err
		}
		received = true
	}
	return received, ctx.Err()
}

// maxReplay is the longest time whose events a new connection requests. After a longer sleep or outage, a resync of
// the subscribed repositories costs less than the backlog of all accounts.
const maxReplay = 10 * time.Minute

// forgetCursor makes the next connection start with the live events, and therefore with a Gap.
func (f *Firehose) forgetCursor() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.revs)
	f.cursor = 0
}

const subscribeRepos = "/xrpc/com.atproto.sync.subscribeRepos"

func (f *Firehose) connect(ctx context.Context) (*socket, error) {
	path := subscribeRepos
	if c := f.Cursor(); c > 0 {
		path += "?" + url.Values{"cursor": {strconv.FormatInt(c, 10)}}.Encode()
	}
	return f.o.dial(ctx, path)
}

const reasonAnew = "connected without a cursor"

// settleAfter is how long after a connection without a cursor a second Gap
// follows.
const settleAfter = 2 * time.Second

// settle sends a second Gap some time after a connection without a cursor: the
// handshake may be over before the PDS listens to its own events, and what falls
// in between is in no stream. The function that is returned ends the wait.
func (f *Firehose) settle(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if sleep(ctx, f.o.Clock, settleAfter) {
			f.hub.gapAll(reasonAnew)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// receive processes one frame.
func (f *Firehose) receive(ctx context.Context, frame []byte) error {
	m, err := decodeFrame(frame)
	f.meter(len(frame), m)
	var se *streamError
	switch {
	case errors.As(err, &se):
		f.streamError(se)
		return err
	case err != nil:
		// What it said is unknown, and whose it was.
		f.lose("a frame could not be decoded", false)
		f.complaints.log(ctx, f.o.Clock, err, "Failed to decode a firehose frame", "firehose", f.o.URL)
		return nil
	}
	f.process(ctx, m)
	return nil
}

// streamError prepares the next connection for what the PDS complained about.
func (f *Firehose) streamError(e *streamError) {
	switch e.Name {
	case "FutureCursor":
		// The PDS has fewer events than we saw: its sequence began anew.
		f.lose("FutureCursor: the PDS has reset its sequence numbers", true)
	case "ConsumerTooSlow":
		f.lose("ConsumerTooSlow", false)
	}
}

// lose forgets what the next revs must follow on, and tells everyone. restart
// forgets the cursor too.
func (f *Firehose) lose(reason string, restart bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.revs)
	if restart {
		f.cursor = 0
	}
	f.hub.gapAll(reason)
}
