package budget

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testsleep"
)

var start = time.Unix(1_800_000_000, 0)

func read() Request { return Request{Method: "com.atproto.sync.getLatestCommit"} }

func write(did string) Request {
	return Request{Method: "com.atproto.repo.putRecord", Account: did, Write: true}
}

// retryAfter returns the delay of a RefusedError, or 0 for any other error.
func retryAfter(err error) time.Duration {
	var refused *RefusedError
	if errors.As(err, &refused) {
		return refused.RetryAfter
	}
	return 0
}

func limitHeaders(limit, left int, reset time.Time) http.Header {
	h := http.Header{}
	h.Set("RateLimit-Limit", fmt.Sprint(limit))
	h.Set("RateLimit-Remaining", fmt.Sprint(left))
	h.Set("RateLimit-Reset", fmt.Sprint(reset.Unix()))
	return h
}

func allowed(t *testing.T, b *Budget, r Request) bool {
	t.Helper()
	err := b.Acquire(t.Context(), r)
	if err != nil && retryAfter(err) == 0 {
		t.Fatal(err)
	}
	return err == nil
}

func TestBudgetRefusesQuicklyWhenEmpty(t *testing.T) {
	clk := testclock.NewFakeClock(start)
	b := New("h", Options{Rate: 0.1, Burst: 3, Clock: clk})
	for i := range 3 {
		if !allowed(t, b, read()) {
			t.Fatalf("request %d of the burst refused", i)
		}
	}
	err := b.Acquire(t.Context(), read())
	if retryAfter(err) < 9*time.Second {
		t.Fatalf("over the budget: got %v, want a refusal with a delay of at least 9s", err)
	}
	// A rejected request does not consume the budget.
	clk.Step(10 * time.Second)
	if !allowed(t, b, read()) {
		t.Error("a request was refused after the retry delay had passed")
	}
}

func TestBudgetWaitsShortly(t *testing.T) {
	clk := testclock.NewFakeClock(start)
	b := New("h", Options{Rate: 10, Burst: 1, Clock: clk})
	if !allowed(t, b, read()) {
		t.Fatal("first request refused")
	}
	done := make(chan error)
	go func() { done <- b.Acquire(t.Context(), read()) }()
	for !clk.HasWaiters() {
		time.Sleep(time.Millisecond)
	}
	clk.Step(100 * time.Millisecond)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// In this test, a server answers a read request with status 429. All requests to that server must
// then be refused until its rate limit resets.
func TestReadLimitPausesTheHost(t *testing.T) {
	clk := testclock.NewFakeClock(start)
	budgets := NewRegistry(Options{Clock: clk})
	b := budgets.For("https://pds.example/")
	b.Observe(read(), 429, limitHeaders(3000, 0, start.Add(time.Minute)))
	if got := b.PausedUntil(); !got.Equal(start.Add(time.Minute)) {
		t.Errorf("paused until %v, want 1 minute after the start", got)
	}
	same := budgets.For("https://PDS.example")
	for _, r := range []Request{read(), write("did:a")} {
		err := same.Acquire(t.Context(), r)
		if retryAfter(err) != time.Minute {
			t.Errorf("%s: got %v, want a refusal with a delay of 1 minute", r.Method, err)
		}
	}
	if !allowed(t, budgets.For("https://other.example"), read()) {
		t.Error("another host is paused too")
	}
	clk.Step(time.Minute)
	if !allowed(t, b, read()) || !b.PausedUntil().IsZero() {
		t.Error("still paused after the reset")
	}
}

// In this test, a server answers one account's write request with status 429. Only that account's
// writes must be paused. Reads and the writes of other accounts must continue.
func TestWriteLimitPausesTheAccountsWrites(t *testing.T) {
	clk := testclock.NewFakeClock(start)
	b := New("h", Options{Clock: clk})
	b.Observe(write("did:a"), 429, limitHeaders(5000, 0, start.Add(time.Hour)))
	if allowed(t, b, write("did:a")) {
		t.Error("the account's write was allowed after a 429")
	}
	if !allowed(t, b, write("did:b")) || !allowed(t, b, read()) {
		t.Error("a read or another account's write was paused too")
	}
	clk.Step(time.Hour)
	if !allowed(t, b, write("did:a")) {
		t.Error("still paused after the reset")
	}
}

func TestWritePoints(t *testing.T) {
	clk := testclock.NewFakeClock(start)
	b := New("h", Options{Clock: clk})
	if _, ok := b.WritePoints("did:a"); ok {
		t.Error("got write points before any response")
	}
	b.Observe(write("did:a"), 200, http.Header{})
	if _, ok := b.WritePoints("did:a"); ok {
		t.Error("got write points although the PDS reported none")
	}
	b.Observe(read(), 200, limitHeaders(3000, 1, start.Add(time.Hour)))
	b.Observe(write("did:a"), 200, limitHeaders(5000, 4321, start.Add(time.Hour)))
	p, ok := b.WritePoints("did:a")
	if !ok || p.Limit != 5000 || p.Left != 4321 || !p.Reset.Equal(start.Add(time.Hour)) {
		t.Errorf("WritePoints = %+v, %v; want 4321 of 5000 with a reset in 1 hour", p, ok)
	}
	clk.Step(time.Hour)
	if _, ok := b.WritePoints("did:a"); ok {
		t.Error("got write points after the window ended")
	}
}

// The budget caches each account's write points, which are its remaining write quota. When the
// cache is full, it must keep the recently used accounts and evict the others.
func TestWritePointsOfUnusedAccountsAreEvicted(t *testing.T) {
	t.Parallel()
	b := New("h", Options{Clock: testclock.NewFakeClock(start)})
	h := limitHeaders(5000, 4321, start.Add(time.Hour))
	b.Observe(write("did:first"), 200, h)
	b.Observe(write("did:busy"), 200, h)
	for i := range maxAccounts - 1 {
		b.Observe(write(fmt.Sprint("did:", i)), 200, h)
		if _, ok := b.WritePoints("did:busy"); !ok {
			t.Fatal("an account that is in use was evicted")
		}
	}
	if _, ok := b.WritePoints("did:first"); ok || b.accounts.Len() != maxAccounts {
		t.Errorf("%d accounts are cached, want a full cache without the oldest account", b.accounts.Len())
	}
}

func TestPausesEndDuringSleep(t *testing.T) {
	for _, r := range []Request{read(), write("did:a")} {
		machine := &testsleep.Clock{WithTicker: testclock.NewFakeClock(start)}
		b := New("h", Options{Clock: machine})
		b.Observe(r, 429, limitHeaders(5000, 0, start.Add(9*time.Hour)))
		machine.Sleep(8 * time.Hour)
		if got := retryAfter(b.Acquire(t.Context(), r)); got != time.Hour {
			t.Errorf("%s: retry after %s, want 1h", r.Method, got)
		}
		if machine.Sleep(time.Hour); !allowed(t, b, r) {
			t.Errorf("%s: refused after the reset", r.Method)
		}
	}
}
