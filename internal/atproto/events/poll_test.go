package events

import (
	"context"
	"sync"
	"testing"
	"time"

	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// fakeLatest fakes the lookup of a repository's latest commit. The test sets the revision or error
// that each lookup returns.
type fakeLatest struct {
	mu    sync.Mutex
	revs  map[string]string
	errs  map[string]error
	polls map[string]int
}

func (f *fakeLatest) latest(_ context.Context, did string) (atproto.Commit, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.polls[did]++
	return atproto.Commit{Rev: f.revs[did]}, f.errs[did]
}

func (f *fakeLatest) set(did, rev string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.revs[did], f.errs[did] = rev, err
}

func (f *fakeLatest) count(did string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.polls[did]
}

func newPoll(t *testing.T) (*Poll, *fakeLatest, *testclock.FakeClock) {
	t.Helper()
	f := &fakeLatest{revs: map[string]string{}, errs: map[string]error{}, polls: map[string]int{}}
	clk := testclock.NewFakeClock(time.Unix(1_800_000_000, 0))
	p, err := NewPoll(PollOptions{Latest: f.latest, Interval: time.Second, Clock: clk})
	if err != nil {
		t.Fatal(err)
	}
	return p, f, clk
}

// round advances the clock past the poll interval and polls every repository once.
func round(t *testing.T, p *Poll, clk *testclock.FakeClock) {
	t.Helper()
	clk.Step(2 * time.Second)
	p.pass(t.Context())
}

// until waits for a Gap event that has the given revision. It skips Gap events without a revision,
// because every new connection causes such an event. Any other event fails the test.
func (r *recorder) until(t *testing.T, rev string) {
	t.Helper()
	for {
		switch e := r.next(t); {
		case e.Kind != Gap || e.Rev != "" && e.Rev != rev:
			t.Fatalf("got %+v, want %s %s", e, Gap, rev)
		case e.Rev == rev:
			return
		}
	}
}

// nextWithRev advances the clock until the recorder receives an event that has a revision. It
// returns that event.
func (r *recorder) nextWithRev(t *testing.T, clk *testclock.FakeClock) Event {
	t.Helper()
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); {
		select {
		case e := <-r.ch:
			if e.Rev != "" {
				return e
			}
		case <-time.After(time.Millisecond):
			clk.Step(time.Second)
		}
	}
	t.Fatal("timed out waiting for an event with a rev")
	return Event{}
}

// pass runs all polls that are due, and returns the time until the next poll.
func (p *Poll) pass(ctx context.Context) time.Duration {
	p.syncSubscriptions()
	next := p.startDuePolls(ctx)
	for p.inFlight > 0 {
		p.finishPoll(<-p.ended)
		next = p.startDuePolls(ctx)
	}
	return next
}

func TestPollReportsNewRevs(t *testing.T) {
	p, f, clk := newPoll(t)
	a, b := newRecorder(), newRecorder()
	p.Subscribe("did:a", a.handle)
	cancel := p.Subscribe("did:b", b.handle)
	f.set("did:a", "1", nil)
	f.set("did:b", "1", nil)
	if p.Connected() {
		t.Error("connected before the first poll")
	}
	round(t, p, clk)
	a.until(t, "1")
	b.until(t, "1")
	if !p.Connected() {
		t.Error("not connected after a successful poll")
	}
	round(t, p, clk)
	f.set("did:a", "2", nil)
	round(t, p, clk)
	a.want(t, Gap, "2")
	a.none(t)
	b.none(t)
	cancel()
	n := f.count("did:b")
	round(t, p, clk)
	if f.count("did:b") != n {
		t.Error("a repository without a subscription was polled")
	}
}

func TestPollKeepsToItsInterval(t *testing.T) {
	p, f, clk := newPoll(t)
	p.Subscribe("did:a", func(Event) {})
	next := p.pass(t.Context())
	if next < 900*time.Millisecond || next > 1100*time.Millisecond {
		t.Errorf("next poll in %s, want 0.9s to 1.1s", next)
	}
	clk.Step(next / 2)
	p.pass(t.Context())
	if n := f.count("did:a"); n != 1 {
		t.Errorf("polled %d times, want 1", n)
	}
	f.set("did:a", "", &atproto.RateLimitError{RetryAfter: time.Minute})
	clk.Step(next)
	p.pass(t.Context())
	clk.Step(50 * time.Second)
	p.pass(t.Context())
	if n := f.count("did:a"); n != 2 {
		t.Errorf("polled %d times before the rate limit reset, want 2", n)
	}
	clk.Step(20 * time.Second)
	p.pass(t.Context())
	if n := f.count("did:a"); n != 3 {
		t.Errorf("polled %d times after the rate limit reset, want 3", n)
	}
}

// Only the leader among the replicas may poll. When a standby replica becomes the leader, it must
// report the changes that it missed on standby.
func TestPollStandsBy(t *testing.T) {
	p, f, clk := newPoll(t)
	leading := false
	p.o.Leading = func() bool { return leading }
	var got []Event
	defer p.Subscribe("did:web:a.example", func(e Event) { got = append(got, e) })()
	f.set("did:web:a.example", "2", nil)
	round(t, p, clk) // the source becomes connected, which sends the first Gap
	got = nil
	round(t, p, clk)
	if n := f.count("did:web:a.example"); n != 0 || len(got) != 0 {
		t.Fatalf("a standby replica polled %d times and reported %v, want no polls and no events", n, got)
	}
	if !p.Connected() {
		t.Error("a standby replica is reported as disconnected")
	}
	leading = true
	round(t, p, clk)
	if len(got) != 1 || got[0].Kind != Gap || got[0].Rev != "2" {
		t.Errorf("events after becoming the leader = %v, want one Gap at rev 2", got)
	}
}

func TestPollAccountAndFailures(t *testing.T) {
	p, f, clk := newPoll(t)
	r := newRecorder()
	p.Subscribe("did:a", r.handle)
	f.set("did:a", "", atproto.ErrRepoInactive)
	round(t, p, clk)
	r.want(t, Gap, "")
	if e := r.want(t, Account, ""); e.Active {
		t.Errorf("event = %+v, want an inactive account", e)
	}
	round(t, p, clk)
	f.set("did:a", "1", nil)
	round(t, p, clk)
	if e := r.want(t, Account, ""); !e.Active {
		t.Errorf("event = %+v, want an active account", e)
	}
	r.want(t, Gap, "1")
	f.set("did:a", "", atproto.ErrUnavailable)
	round(t, p, clk)
	if p.Connected() {
		t.Error("connected while every poll fails")
	}
	f.set("did:a", "1", nil)
	round(t, p, clk)
	if !p.Connected() {
		t.Error("not connected after a successful poll")
	}
	r.none(t)
}

func TestPollRuns(t *testing.T) {
	p, f, clk := newPoll(t)
	stop := start(t, p)
	r := newRecorder()
	f.set("did:a", "1", nil)
	p.Subscribe("did:a", r.handle) // a new subscription is polled immediately
	r.until(t, "1")
	f.set("did:a", "2", nil)
	if e := r.nextWithRev(t, clk); e.Kind != Gap || e.Rev != "2" {
		t.Errorf("event after another commit = %+v, want a Gap at rev 2", e)
	}
	stop()
	if p.Connected() {
		t.Error("still connected after Run returned")
	}
	if _, err := NewPoll(PollOptions{}); err == nil {
		t.Error("NewPoll accepted options without Latest")
	}
}
