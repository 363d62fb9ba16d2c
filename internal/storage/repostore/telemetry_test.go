package repostore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// editElsewhere changes an object's record directly, bypassing the server.
func (r *replica) editElsewhere(name, text string) {
	r.t.Helper()
	if _, err := r.repo.PutRecord(withActor(r.t.Context(), externalActor), recordKey(name), widgetRecord(text), atproto.Swap{Any: true}); err != nil {
		r.t.Fatal(err)
	}
}

// observed returns the hub's metrics for the world's repository.
func (r *replica) observed() metrics.Repository {
	r.t.Helper()
	all := r.hub.observe().Repositories
	if len(all) != 1 || all[0].Workspace != r.ws || all[0].Name != testRepo {
		r.t.Fatalf("repositories = %+v, want only the test's repository", all)
	}
	return all[0]
}

// A repository lags while a commit is known but not yet ingested. The metrics report the duration
// of the lag and the number of commits.
func TestLagMetrics(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	if got := r.observed(); got.Lag != 0 || got.LagRevs != 0 || !got.Reachable || !got.Streaming {
		t.Errorf("initial metrics = %+v, want no lag, reachable and streaming", got)
	}
	for i := range 3 {
		r.editElsewhere("o", fmt.Sprint(i))
		r.src.deliver(0, false)
	}
	r.clock.jump(time.Minute)
	if got := r.observed(); got.Lag < time.Minute || got.LagRevs != 3 {
		t.Errorf("metrics with three queued commits = %+v, want a lag of a minute and 3 revs", got)
	}
	r.deliverAll()
	if got := r.observed(); got.Lag != 0 || got.LagRevs != 0 {
		t.Errorf("metrics after the ingest = %+v, want no lag", got)
	}
	// In this step, the repository has a new head, but no event has arrived. The number of missing
	// commits is therefore unknown, and the metric reports one commit.
	r.editElsewhere("o", "unannounced")
	if _, err := r.m().latest(r.ctx()); err != nil {
		t.Fatal(err)
	}
	r.clock.jump(time.Minute)
	if got := r.observed(); got.Lag < time.Minute || got.LagRevs != 1 {
		t.Errorf("metrics behind an unannounced head = %+v, want a lag of a minute and 1 rev", got)
	}
}

// The metrics report a PDS outage and its end. They omit repositories that have no access or are
// not mounted.
func TestOutageMetrics(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	r.repo.setDown(atproto.ErrUnavailable)
	if _, err := r.m().latest(r.ctx()); err == nil {
		t.Fatal("reading the head succeeded during the outage, want an error")
	}
	r.src.disconnect()
	if got := r.observed(); got.Reachable || got.Streaming {
		t.Errorf("metrics during the outage = %+v, want neither reachable nor streaming", got)
	}
	r.repo.setDown(nil)
	r.src.reconnect()
	r.deliverAll()
	if got := r.observed(); !got.Reachable || !got.Streaming {
		t.Errorf("metrics after the outage = %+v, want reachable and streaming", got)
	}
	r.mount(AccessNone)
	if got := r.hub.observe().Repositories; len(got) != 0 {
		t.Errorf("repositories with access None = %+v, want none", got)
	}
	r.hub.RemoveRepo(r.ws, testRepo)
	r.hub.ExpectRepo(ExpectedRepo{Workspace: r.ws, Name: testRepo, DID: testDID})
	if got := r.hub.observe(); len(got.Repositories) != 0 || got.Waiting != 1 {
		t.Errorf("metrics after unmounting = %+v, want no repositories and 1 waiting", got)
	}
}

// The metrics count a write intent as live until it expires. They then count it as expired until
// the server resolves it.
func TestIntentMetrics(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	counts := func() string {
		r.hub.sweep(r.ctx(), synchronously)
		st := r.hub.observe()
		return fmt.Sprint(st.IntentsLive, st.IntentsExpired)
	}
	it := &objectdb.Intent{Op: objectdb.OpUpdate, Nonce: "n", URI: recordURIOf("o"), Base: "b", Target: "t"}
	sn, err := r.store.db.Read(r.ctx(), r.ref("o"))
	if err != nil {
		t.Fatal(err)
	}
	it.Base, it.BaseRevision = sn.Stamp.CID, sn.Revision
	if ok, err := r.store.db.TakeIntent(r.ctx(), r.ref("o"), it); !ok || err != nil {
		t.Fatal(ok, err)
	}
	if got := counts(); got != "1 0" {
		t.Errorf("live and expired intents during the write = %s, want 1 0", got)
	}
	r.clock.jump(time.Minute)
	r.repo.setDown(atproto.ErrUnavailable)
	r.repo.resetCounts()
	for range 5 {
		if got := counts(); got != "0 1" {
			t.Errorf("live and expired intents during the outage = %s, want 0 1", got)
		}
	}
	if calls := r.repo.count("prove"); calls != 1 {
		t.Errorf("five sweeps made %d calls during the outage, want 1", calls)
	}
	r.repo.setDown(nil)
	if err := r.m().retestOutage(r.ctx()); err != nil { // The mount's goroutine does this with a backoff.
		t.Fatal(err)
	}
	counts() // This sweep settles the intent.
	if got := counts(); got != "0 0" {
		t.Errorf("live and expired intents after settlement = %s, want 0 0", got)
	}
}

// Background work starts its own trace, with a child span for each step. A failed span records the
// kind of the error, but not the PDS's message.
func TestSpansRecordErrorKinds(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	w := newWorld(t)
	r := w.replica("A", func(c *HubConfig) { c.Tracer = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)) })
	if _, err := r.create(r.ctx(), aWidget("o", "base")); err != nil {
		t.Fatal(err)
	}
	r.deliverAll()
	if err := r.setPhase(r.ctx(), "o", "Up"); err != nil {
		t.Fatal(err)
	}
	spans.Reset()
	r.publish(t)
	byName := map[string]sdktrace.ReadOnlySpan{}
	for _, s := range spans.Ended() {
		byName[s.Name()] = s
	}
	root := byName["repostore.publish"]
	if root == nil || root.Parent().IsValid() {
		t.Fatalf("spans = %v, want a root span named repostore.publish", byName)
	}
	for _, step := range []string{"repostore.intent", "repostore.put", "repostore.finalize"} {
		if s := byName[step]; s == nil || s.Parent().SpanID() != root.SpanContext().SpanID() {
			t.Errorf("%s is not a child of the publish span", step)
		}
	}
	spans.Reset()
	r.repo.setDown(fmt.Errorf("%w: it said hello", atproto.ErrRateLimited))
	if _, err := r.update(r.ctx(), "o", "", func(w *widget) error { w.Spec.Text = "hello"; return nil }); err == nil {
		t.Fatal("update succeeded during the rate limit, want an error")
	}
	var statuses []string
	for _, s := range spans.Ended() {
		text := fmt.Sprint(s.Attributes(), s.Events(), s.Status())
		if strings.Contains(text, "hello") {
			t.Errorf("span %s contains the PDS's message or the record's content: %s", s.Name(), text)
		}
		statuses = append(statuses, s.Name()+" "+s.Status().Description)
	}
	if !slices.Contains(statuses, "repostore.put RateLimited") {
		t.Errorf("spans = %q, want a put with the status RateLimited", statuses)
	}
}

// Each sentinel error has a distinct name in traces.
func TestKindsOfErrors(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, k := range kinds {
		if got := kindOf(fmt.Errorf("x: %w: %w", k.err, errors.New("hello"))); got != k.name || seen[got] {
			t.Errorf("kindOf(%v) = %q, want its own unique name", k.err, got)
		}
		seen[k.name] = true
	}
	if got := kindOf(atproto.ErrInvalidSwap); got != "InvalidSwap" {
		t.Errorf("kindOf(ErrInvalidSwap) = %q, want InvalidSwap", got)
	}
}
