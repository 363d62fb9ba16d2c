package contracttest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// waitTimeout is how long a case waits for an event or a response.
const waitTimeout = testwait.Timeout

// recorder collects the events that a handler receives.
type recorder struct {
	mu     sync.Mutex
	events []events.Event
	more   chan struct{}
}

func newRecorder() *recorder { return &recorder{more: make(chan struct{}, 1)} }

func (r *recorder) handle(e events.Event) {
	r.mu.Lock()
	r.events = append(r.events, e)
	r.mu.Unlock()
	select {
	case r.more <- struct{}{}:
	default:
	}
}

func (r *recorder) all() []events.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events)
}

// commits returns the recorded Commit events.
func (r *recorder) commits() []events.Event {
	return slices.DeleteFunc(r.all(), func(e events.Event) bool { return e.Kind != events.Commit })
}

// wait returns the first event that matches, and waits for one if necessary.
func (r *recorder) wait(t *testing.T, what string, match func(events.Event) bool) events.Event {
	t.Helper()
	deadline := time.After(waitTimeout)
	for {
		if all := r.all(); slices.ContainsFunc(all, match) {
			return all[slices.IndexFunc(all, match)]
		}
		select {
		case <-r.more:
		case <-deadline:
			t.Fatalf("no event: %s; got %+v", what, r.all())
		}
	}
}

// waitRev waits for the commit of this rev.
func (r *recorder) waitRev(t *testing.T, rev string) events.Event {
	t.Helper()
	return r.wait(t, "commit "+rev, func(e events.Event) bool { return e.Rev == rev })
}

// run runs a source until the test ends or stop is called.
func run(t *testing.T, s events.Source) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("run: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// firehose runs a firehose that starts at the given cursor, and collects the events of the account
// with the given DID.
func (e *env) firehose(t *testing.T, did string, cursor int64) (*events.Firehose, *recorder, func()) {
	t.Helper()
	f, err := events.NewFirehose(events.FirehoseOptions{
		Stream: events.Stream{URL: e.URL, Collections: []string{collection}, Dialer: pdsnet.NewDialer(true)},
		Cursor: cursor,
	})
	if err != nil {
		t.Fatal(err)
	}
	rec := newRecorder()
	f.Subscribe(did, rec.handle)
	stop := run(t, f)
	rec.wait(t, "the first Gap", func(e events.Event) bool { return e.Kind == events.Gap })
	return f, rec, stop
}

// listening runs a firehose and waits until it has received a commit. From then on, the firehose
// has a cursor and the repository's current rev.
func (e *env) listening(t *testing.T, c *atproto.Client) (*events.Firehose, *recorder, func()) {
	t.Helper()
	f, rec, stop := e.firehose(t, c.DID(), 0)
	writeUntilReceived(t, c, rec)
	return f, rec, stop
}
