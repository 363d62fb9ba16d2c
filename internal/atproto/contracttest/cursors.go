package contracttest

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// outdatedCursorCases require a PDS with a very short backfill window.
var outdatedCursorCases = []testCase{
	{"OutdatedCursorIsAGap", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		f, _, stop := e.listening(t, c)
		stop()
		mustPut(t, c, key(t), "A", absent)
		time.Sleep(20 * time.Millisecond) // the window is a millisecond
		again, rec, _ := e.firehose(t, c.DID(), f.Cursor())
		rec.wait(t, "a Gap for the outdated cursor", func(e events.Event) bool {
			return e.Kind == events.Gap && strings.HasPrefix(e.Reason, "OutdatedCursor")
		})
		waitConnected(t, again)
		writeUntilReceived(t, c, rec)
	}},
}

// slowConsumerCases require a PDS that buffers only a few events for a slow consumer.
var slowConsumerCases = []testCase{
	{"SlowConsumerGetsAGapAndResumes", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		f, err := events.NewFirehose(events.FirehoseOptions{
			Stream: events.Stream{
				URL: e.URL, Dialer: pdsnet.NewDialer(true), MinBackoff: time.Millisecond,
				ReadTimeout: 5 * waitTimeout, // nothing is read while the handler blocks
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		rec := newRecorder()
		hold := make(chan struct{})
		release := sync.OnceFunc(func() { close(hold) })
		var slow atomic.Bool
		f.Subscribe(c.DID(), func(ev events.Event) {
			rec.handle(ev)
			if ev.Kind == events.Commit && slow.Load() {
				<-hold
			}
		})
		run(t, f)
		t.Cleanup(release) // this cleanup must precede run's cleanup, which waits for the handler
		waitConnected(t, f)
		writeUntilReceived(t, c, rec)
		slow.Store(true)
		// The handler blocks when it receives the next commit, so unread events pile up. Write
		// enough data to fill both the kernel's socket buffers and the PDS's buffer. The socket
		// buffers hold a few megabytes.
		big := strings.Repeat("x", 500_000)
		var last atproto.PutResult
		for i := range 60 {
			last, err = c.PutRecord(t.Context(), key(t, "big"), value(fmt.Sprint(i)+big), atproto.Swap{Any: true})
			if err != nil {
				t.Fatal(err)
			}
		}
		release()
		rec.wait(t, "a Gap for the slow consumer", func(e events.Event) bool {
			return e.Kind == events.Gap && strings.HasPrefix(e.Reason, "ConsumerTooSlow")
		})
		// The firehose resumes from its cursor, so no event is lost.
		rec.waitRev(t, last.Commit.Rev)
	}},
}
