package testhttp

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

const (
	// longestLine is the maximum size of a watch event in bytes. The largest possible object fits.
	longestLine = 16 << 20
	// unread is the number of events that a watch buffers before it stops reading.
	unread = 10_000
	// Bookmark is the type of bookmark events.
	Bookmark = "BOOKMARK"
)

// Event is one event of a watch.
type Event struct {
	// Type is ADDED, MODIFIED, DELETED, BOOKMARK or ERROR.
	Type string `json:"type"`
	// Object is the raw JSON of the event's object.
	Object json.RawMessage `json:"object"`
}

// Watch is an open watch. A goroutine reads its events until the test ends or the server closes the
// watch.
type Watch struct {
	path   string
	events chan Event

	mu    sync.Mutex // guards the fields below
	lines []string   // all lines read so far
	err   error      // why it ended
}

// Watch opens a watch. It fails the test if the server rejects the request.
func (c Client) Watch(t testing.TB, r Request) *Watch {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	resp, err := c.Open(ctx, r) //nolint:bodyclose // the goroutine closes it
	if err != nil {
		cancel()
		t.Fatalf("watch %s: %v", r.Path, err)
	}
	if resp.StatusCode != http.StatusOK {
		a, err := Read(resp)
		cancel()
		t.Fatalf("watch %s: %d %s %v", r.Path, a.Status, a.Body, err)
	}
	w := &Watch{path: r.Path, events: make(chan Event, unread)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer close(w.events)
		defer resp.Body.Close() //nolint:errcheck // it was read
		w.read(ctx, resp)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return w
}

// read delivers events until the watch ends or ctx is canceled.
func (w *Watch) read(ctx context.Context, resp *http.Response) {
	err := Lines(resp, func(line []byte) error {
		var e Event
		if err := json.Unmarshal(line, &e); err != nil {
			return fmt.Errorf("%w in %.1000s", err, line)
		}
		w.mu.Lock()
		w.lines = append(w.lines, string(line))
		w.mu.Unlock()
		select {
		case w.events <- e:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
}

// Lines calls the given function for every line of a body, until the body ends or the function
// returns an error. The line is valid only during the call.
func Lines(resp *http.Response, each func(line []byte) error) error {
	body, err := unpacked(resp)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, longestLine)
	for lines.Scan() {
		if err := each(lines.Bytes()); err != nil {
			return err
		}
	}
	return lines.Err()
}

// Seen returns all lines read so far, including events that the test has not consumed.
func (w *Watch) Seen() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.lines)
}

// Err returns the error that ended the watch. It returns nil if the watch is still open or the
// server closed it cleanly.
func (w *Watch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Next returns the next event. It returns false if the watch has ended or no event arrives within
// atMost.
func (w *Watch) Next(atMost time.Duration) (Event, bool) {
	select {
	case e, ok := <-w.events:
		return e, ok
	case <-time.After(atMost):
		return Event{}, false
	}
}

// Until reads events and returns the first one that satisfies the function ok. It fails the test if
// the watch ends first. It also fails the test if no event arrives for testwait.Timeout. Bookmarks
// do not count as events for that timeout.
func (w *Watch) Until(t testing.TB, what string, ok func(Event) bool) Event {
	t.Helper()
	late := time.NewTimer(testwait.Timeout)
	defer late.Stop()
	for {
		select {
		case e, more := <-w.events:
			switch {
			case !more:
				t.Fatalf("the watch %s ended before %s: %v; events seen: %.3000q", w.path, what, w.Err(), w.Seen())
			case ok(e):
				return e
			case e.Type != Bookmark:
				late.Reset(testwait.Timeout)
			}
		case <-late.C:
			t.Fatalf("the watch %s did not show %s; events seen: %.3000q", w.path, what, w.Seen())
		}
	}
}

// WatchAll reads a watch until the server closes it. It fails the test if the request is rejected
// or the watch ends with an error.
func (c Client) WatchAll(t testing.TB, r Request) []Event {
	t.Helper()
	w := c.Watch(t, r)
	var out []Event
	for e := range w.events {
		out = append(out, e)
	}
	if err := w.Err(); err != nil {
		t.Fatalf("watch %s: %v", r.Path, err)
	}
	return out
}
