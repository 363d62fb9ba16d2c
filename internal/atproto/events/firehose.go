package events

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

// FirehoseOptions configures NewFirehose.
type FirehoseOptions struct {
	Stream
	// Cursor is the sequence number after which to start. If it is 0, the stream starts with live
	// events.
	Cursor int64
}

// Firehose is a Source that uses com.atproto.sync.subscribeRepos, with one connection for all
// subscribed repositories of a PDS. After a reconnect, it resumes at the last event, and checks
// that the PDS still has that event.
type Firehose struct {
	o        FirehoseOptions
	hub      *hub
	errorLog throttledLogger
	// meter is called with the size of each frame on the main connection. After a refused
	// handshake, it is called with handshakeBytes. The argument m is the decoded message, or nil if
	// there is none.
	meter func(bytes int, m *message)
	// lastFrameAt is when the main connection last received a frame. Only Run uses it.
	lastFrameAt time.Time

	// mu serializes the processing of messages from all connections, and guards the fields below.
	mu sync.Mutex
	// last is the position of the last processed message. Messages up to its sequence number are
	// duplicates.
	last position
	// revs contains the last known rev of each subscribed repository. After a subscription is
	// canceled, its rev is removed when the next message arrives.
	revs map[string]string
	// progress is closed and replaced when a message was processed.
	progress chan struct{}
}

var _ Source = (*Firehose)(nil)

// NewFirehose returns a Firehose. Run starts it.
func NewFirehose(o FirehoseOptions) (*Firehose, error) {
	s, err := o.complete()
	if err != nil {
		return nil, fmt.Errorf("firehose: %w", err)
	}
	o.Stream = s
	return firehoseFor(o, newHub()), nil
}

// firehoseFor returns a Firehose that uses existing subscriptions. The defaults in o must already
// be filled in.
func firehoseFor(o FirehoseOptions, subscriptions *hub) *Firehose {
	return &Firehose{
		o: o, hub: subscriptions, meter: func(int, *message) {}, lastFrameAt: o.Clock.Now(),
		last: position{seq: o.Cursor}, revs: map[string]string{}, progress: make(chan struct{}),
	}
}

// Subscribe implements Source.
func (f *Firehose) Subscribe(did string, h Handler) (cancel func()) { return f.hub.subscribe(did, h) }

// Connected implements Source.
func (f *Firehose) Connected() bool { return f.hub.isConnected() }

// Cursor returns the sequence number of the last message, or 0 if there has been none.
func (f *Firehose) Cursor() int64 { return f.position().seq }

func (f *Firehose) position() position {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// Run implements Source. It returns nil when ctx is done.
func (f *Firehose) Run(ctx context.Context) error {
	log := klog.FromContext(ctx).WithValues("firehose", f.o.URL)
	defer f.o.startBackstop(ctx, f.hub)()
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
		_ = sleep.On(ctx, f.o.Clock, pause) // The loop checks the context.
	}
	return nil
}

// session connects and processes messages until the connection ends. received is true if a new
// message arrived.
func (f *Firehose) session(ctx context.Context) (received bool, err error) {
	if awake.Elapsed(f.lastFrameAt, f.o.Clock.Now()) > maxReplay {
		f.forgetCursor()
	}
	from := f.position()
	k, err := f.o.dial(ctx, from.resumePath())
	if errors.Is(err, websocket.ErrBadHandshake) {
		f.meter(handshakeBytes, nil)
	}
	if err != nil {
		return false, err
	}
	defer k.close()
	if from.seq == 0 {
		// A PDS can complete the handshake before it subscribes to its own events. It never sends an
		// event that occurs between those two steps, so a second Gap must follow.
		f.hub.gapAll(reasonNoCursor)
		defer f.scheduleGap(ctx, reasonNoCursor)()
	}
	replay := f.expectReplay(ctx, from)
	defer replay.cancelGap()
	f.hub.setConnected(true)
	for ctx.Err() == nil {
		b, err := k.read(websocket.BinaryMessage)
		if err != nil {
			return received, fmt.Errorf("read: %w", err)
		}
		if replay.consume(b) {
			continue
		}
		f.lastFrameAt = f.o.Clock.Now()
		if err := f.receive(ctx, b); err != nil {
			return received, err
		}
		received = true
	}
	return received, ctx.Err()
}

// maxReplay limits how long the firehose can be disconnected and still resume from its cursor.
// After a longer outage or system sleep, the subscribed repositories are resynced instead. That
// costs less than replaying the events of all accounts.
const maxReplay = 10 * time.Minute

// forgetCursor clears the cursor. The next connection then starts at the newest event, and
// subscribers receive a Gap for the skipped events.
func (f *Firehose) forgetCursor() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.revs)
	f.last = position{}
}

const subscribeRepos = "/xrpc/com.atproto.sync.subscribeRepos"

const reasonNoCursor = "connected without a cursor"

// gapDelay is how long a PDS may take to start its stream after the handshake.
const gapDelay = 2 * time.Second

// scheduleGap sends a Gap to all subscribers after gapDelay. The returned function cancels the Gap.
func (f *Firehose) scheduleGap(ctx context.Context, reason string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if sleep.On(ctx, f.o.Clock, gapDelay) == nil {
			f.hub.gapAll(reason)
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
		// The frame could have been an event of any repository.
		f.reportLoss("a frame could not be decoded", false)
		f.errorLog.log(ctx, f.o.Clock, err, "Failed to decode a firehose frame", "firehose", f.o.URL)
		return nil
	}
	f.process(ctx, m)
	return nil
}

// streamError handles an error frame, and prepares the state for the next connection.
func (f *Firehose) streamError(e *streamError) {
	switch e.Name {
	case "FutureCursor":
		// The cursor is ahead of the PDS's last event, so the PDS has restarted its sequence.
		f.reportLoss("FutureCursor: the PDS has reset its sequence numbers", true)
	case "ConsumerTooSlow":
		f.reportLoss("ConsumerTooSlow", false)
	}
}

// reportLoss clears the known revs and sends a Gap to all subscribers. If restart is true, it also
// clears the cursor.
func (f *Firehose) reportLoss(reason string, restart bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.revs)
	if restart {
		f.last = position{}
	}
	f.hub.gapAll(reason)
}
