package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

func mustJSON(b *testing.B, v any) []byte {
	b.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		b.Fatal(err)
	}
	return data
}

// BenchmarkWatchBusy measures how soon a watch event arrives after an external client has written a
// record. The baseline is a plain firehose subscriber. The PDS's sequencer polls for writes with
// exponential backoff, so its delay differs from write to write. For a fair comparison, the watch
// and the subscriber therefore observe the same writes.
func BenchmarkWatchBusy(b *testing.B) {
	const n = 100
	e := start(b, nil)
	bare, end := e.subscribe(b)
	defer end()
	w := e.watch(b)
	defer w.Stop()
	var cid string
	var ours, theirs times
	for i := range n {
		t := e.putTimes(b, 1, 30*time.Millisecond, &cid, bare, func(text string) time.Time { return awaitDescription(w, text) })
		if i >= warmPuts {
			theirs, ours = append(theirs, t[0]), append(ours, t[1])
		}
	}
	proof := "/xrpc/com.atproto.sync.getRecord?" + url.Values{"did": {e.did()}, "collection": {collection}, "rkey": {"one"}}.Encode()
	proved, stored := alternate(b, n, func(ctx context.Context, _ int) error {
		_, err := testhttp.GetOK(ctx, e.http, e.pds.URL+proof)
		return err
	}, e.patchFinalizer)
	goal := measure.NearFloor(theirs.median(), theirs.median(), proved.median(), stored.median())
	add(b, watchResult("busy", ours, theirs, goal, "the floor is the event, the request for the record's proof, and a write of a finalizer"), ratio(ours.median(), max(theirs.median(), time.Microsecond)))
}

// warmPuts is the number of initial writes that are not measured.
const warmPuts = 10

// BenchmarkWatchIdle is like BenchmarkWatchBusy, but pauses before each write. The plain firehose
// subscriber is measured while the server is stopped, because the server's requests can wake the
// PDS's sequencer.
func BenchmarkWatchIdle(b *testing.B) {
	const n, pause = 15, 2 * time.Second
	var cid string
	var theirs times
	e := start(b, func(e *env) {
		bare, end := e.subscribe(b)
		defer end()
		theirs = e.putTimes(b, n, pause, &cid, bare)
	})
	w := e.watch(b)
	defer w.Stop()
	ours := e.putTimes(b, n, pause, &cid, func(text string) time.Time { return awaitDescription(w, text) })
	add(b, watchResult("idle", ours, theirs, "≤ 1.5", "an idle PDS announces a commit up to a second late"),
		ratio(ours.median(), max(theirs.median(), time.Microsecond)))
}

func watchResult(kind string, ours, theirs times, goal, where string) result {
	return result{what: "External write to watch event, " + kind, ours: ours.String(), theirs: "bare firehose: " + theirs.String(), goal: goal, where: where}
}

func (e *env) watch(b *testing.B) watch.Interface {
	b.Helper()
	w, err := e.client.SocialwebV1alpha1().Infras().Watch(b.Context(), metav1.ListOptions{})
	if err != nil {
		b.Fatal(err)
	}
	return w
}

// putTimes writes a record n times. Each function in awaits must wait for a write's event and
// return its arrival time. The result has one sample per write and function: the time from the
// PDS's response to that arrival.
func (e *env) putTimes(b *testing.B, n int, pause time.Duration, cid *string, awaits ...func(text string) time.Time) times {
	b.Helper()
	var out times
	for i := range n {
		// Pause for a random time, so that the writes do not fall into step with the polling of the
		// PDS's sequencer. Its polling interval doubles until it reaches one second.
		time.Sleep(pause + rand.N(pause))
		text := fmt.Sprintf("%s %d", time.Now(), i)
		var seen []chan time.Time
		for _, await := range awaits {
			c := make(chan time.Time, 1)
			seen = append(seen, c)
			go func() { c <- await(text) }()
		}
		var err error
		if *cid, err = e.put(b.Context(), "one", text, *cid); err != nil {
			b.Fatal(err)
		}
		begin := time.Now()
		for _, c := range seen {
			out = append(out, max(0, (<-c).Sub(begin)))
		}
	}
	return out
}

// subscribe opens a plain firehose connection. The returned await function reads events until one
// contains the given text.
func (e *env) subscribe(b *testing.B) (await func(string) time.Time, end func()) {
	b.Helper()
	conn, _, err := websocket.DefaultDialer.DialContext(b.Context(), strings.Replace(e.pds.URL, "http", "ws", 1)+"/xrpc/com.atproto.sync.subscribeRepos", nil) //nolint:bodyclose // a websocket
	if err != nil {
		b.Fatal(err)
	}
	return func(text string) time.Time {
		for {
			_, frame, err := conn.ReadMessage()
			if err != nil {
				return time.Time{}
			}
			if bytes.Contains(frame, []byte(text)) {
				return time.Now()
			}
		}
	}, func() { _ = conn.Close() }
}

func awaitDescription(w watch.Interface, text string) time.Time {
	for e := range w.ResultChan() {
		if o, ok := e.Object.(*v1alpha1.Infra); ok && o.Spec.Description == text {
			return time.Now()
		}
	}
	return time.Time{}
}
