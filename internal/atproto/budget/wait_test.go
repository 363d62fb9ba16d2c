package budget

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	testclock "k8s.io/utils/clock/testing"
	"pgregory.net/rapid"
)

// emptied returns a budget and its fake clock. The budget has used up its burst, so the next
// request must wait.
func emptied(o Options) (*Budget, *testclock.FakeClock) {
	clk := testclock.NewFakeClock(start)
	o.Clock = clk
	b := New("https://pds.example", o)
	b.limiter.AllowN(start, b.limiter.Burst())
	return b, clk
}

// state dispatches the requests that are due, and then returns the state of the waiter w. It
// returns "waits" if w is still queued, and "goes" if w can be sent. If w has failed, it returns
// the error message.
func (b *Budget) state(w *waiter) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dispatch(b.clock.Now())
	switch {
	case w.flow != nil:
		return "waits"
	case w.err != nil:
		return w.err.Error()
	default:
		return "goes"
	}
}

// TestBusyAccountDelaysOnlyItself fills the queue with 100 requests of one account. A request of
// another account must still be served next.
func TestBusyAccountDelaysOnlyItself(t *testing.T) {
	t.Parallel()
	b, clk := emptied(Options{Rate: 10, MaxWait: 10 * time.Second})
	var greedy []*waiter
	for range 100 {
		w, err := b.enqueue("did:greedy", bulk)
		if err != nil {
			t.Fatal(err)
		}
		greedy = append(greedy, w)
	}
	// The account's queue is full. The error reports how long the caller must wait until the queue
	// has room.
	if _, err := b.enqueue("did:greedy", bulk); retryAfter(err) != 10100*time.Millisecond {
		t.Errorf("request to a full queue: got %v, want a refusal with a delay of 10.1s", err)
	}
	for i := range 3 {
		clk.Step(100 * time.Millisecond) // one request of the busy account is served
		w, err := b.enqueue(fmt.Sprint("did:small-", i), bulk)
		if err != nil {
			t.Fatal(err)
		}
		if got := b.state(w); got != "waits" {
			t.Fatalf("request %d before its turn: got %q, want it to be queued", i, got)
		}
		clk.Step(100 * time.Millisecond)
		if got := b.state(w); got != "goes" {
			t.Errorf("request %d with the next turn: got %q, want it to be served", i, got)
		}
	}
	// The other accounts used three turns. As a result, the busy account's last three requests
	// exceed MaxWait and are refused.
	clk.SetTime(start.Add(10 * time.Second))
	went := 0
	for i, w := range greedy {
		switch got := b.state(w); {
		case got == "goes" && i == went:
			went++
		case i < 97 || retryAfter(w.err) != time.Second:
			t.Errorf("request %d of the busy account: got %q, want the first 97 served and the rest refused", i, got)
		}
	}
	if went != 97 {
		t.Errorf("%d requests of the busy account were served, want 97", went)
	}
}

// The budget's fair queue groups requests into flows, which take turns. In this test, five accounts
// each queue one housekeeping request, and one account queues five ordinary requests. The
// housekeeping requests must share one flow, so each round must serve one request of each kind.
func TestHousekeepingSharesOneFlow(t *testing.T) {
	t.Parallel()
	b, clk := emptied(Options{Rate: 10, MaxWait: time.Second})
	ours := Housekeeping(t.Context())
	var polls, calls []*waiter
	enter := func(ctx context.Context, r Request) *waiter {
		w, err := b.enqueue(r.flow(ctx), r.line())
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	for i := range 5 {
		polls = append(polls, enter(ours, Request{Account: fmt.Sprint("did:", i), Prerequisite: true}))
	}
	for range 5 {
		calls = append(calls, enter(t.Context(), Request{Account: "did:0"}))
	}
	for i := range 5 {
		clk.Step(200 * time.Millisecond)
		if l, c := b.state(polls[i]), b.state(calls[i]); l != "goes" || c != "goes" {
			t.Errorf("after %d rounds: poll is %q and call is %q, want both served", i+1, l, c)
		}
	}
}

// In this test, one tenant queues requests for 40 accounts. Those requests must share one flow of
// the fair queue, so the tenant gets only one turn per round.
func TestTenantsAccountsShareOneFlow(t *testing.T) {
	t.Parallel()
	b, clk := emptied(Options{Rate: 10, MaxWait: 4 * time.Second})
	for i := range 40 {
		if _, err := b.enqueue(Request{Tenant: "many", Account: fmt.Sprint("did:", i)}.flow(t.Context()), bulk); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 5 {
		var others []*waiter
		for _, r := range []Request{{Tenant: "one", Account: "did:0"}, {Account: "did:0"}} {
			w, err := b.enqueue(r.flow(t.Context()), bulk)
			if err != nil {
				t.Fatal(err)
			}
			others = append(others, w)
		}
		clk.Step(300 * time.Millisecond) // one turn for each flow
		for _, w := range others {
			if got := b.state(w); got != "goes" {
				t.Errorf("round %d: got %q, want the request to be served", i, got)
			}
		}
	}
}

// TestBudgetInvariants lets accounts queue and cancel requests at random, and checks these
// invariants:
//
//   - The budget never serves requests faster than the configured rate.
//   - No request waits longer than MaxWait.
//   - The first request of a new flow is served no later than the queue predicted.
//   - When the queue is empty, the budget keeps no state.
func TestBudgetInvariants(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	rapid.Check(t, func(t *rapid.T) {
		const perSecond, maxWait = 10, time.Second
		b, clk := emptied(Options{Rate: perSecond, Burst: 5, MaxWait: maxWait})
		type request struct {
			*waiter
			did   string
			since time.Time
			by    time.Time // the predicted latest time of service, or zero if there is no prediction
		}
		var all []*request
		went := 0
		settle := func() {
			now := clk.Now()
			for i := 0; i < len(all); i++ {
				r := all[i]
				switch b.state(r.waiter) {
				case "waits":
					if now.Sub(r.since) >= maxWait || (!r.by.IsZero() && now.After(r.by)) {
						t.Fatalf("%s has waited too long: queued at %s, now %s, predicted for %s", r.did, r.since, now, r.by)
					}
					continue
				case "goes":
					went++
				default:
					if !r.by.IsZero() {
						t.Fatalf("%s is refused: %v", r.did, r.err)
					}
				}
				all = append(all[:i], all[i+1:]...)
				i--
			}
			if most := math.Floor(now.Sub(start).Seconds()*perSecond + 0.001); float64(went) > most {
				t.Fatalf("%d requests were served by %s, which exceeds the rate", went, now)
			}
		}
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			did := rapid.SampledFrom([]string{"a", "a", "a", "b", "c", "d"}).Draw(t, "account")
			switch rapid.IntRange(0, 4).Draw(t, "do") {
			case 0:
				clk.Step(time.Duration(rapid.IntRange(1, 300).Draw(t, "ms")) * time.Millisecond)
			case 1:
				if i := rapid.IntRange(0, len(all)).Draw(t, "which"); i < len(all) {
					if err := b.cancelWait(ended, all[i].waiter); err == nil {
						t.Fatal("a canceled wait returned no error")
					}
					all = append(all[:i], all[i+1:]...)
				}
			default:
				now := clk.Now()
				fresh := b.queue.flows[did] == nil // the flow is not queued and had no recent turn
				before := b.queue.ahead(did, bulk)
				switch w, err := b.enqueue(did, bulk); {
				case err != nil:
					if retryAfter(err) <= maxWait {
						t.Fatalf("refused although its turn is in %s", retryAfter(err))
					}
				case w == nil:
					went++
				default:
					r := &request{waiter: w, did: did, since: now}
					if fresh {
						r.by = b.turnAt.Add(time.Duration(before) * time.Second / perSecond)
					}
					all = append(all, r)
				}
			}
			settle()
		}
		clk.Step(time.Minute)
		settle()
		if len(all) > 0 || len(b.queue.flows) > 0 || b.turn != nil {
			t.Fatalf("the idle budget still has state: %d requests, %+v, %v", len(all), b.queue, b.turn)
		}
	})
}

// waiting blocks until the queue holds n requests. If n is not zero, it also waits for the dispatch
// timer to start.
func waiting(t *testing.T, b *Budget, clk *testclock.FakeClock, n int) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		b.mu.Lock()
		got := b.queue.waiting
		b.mu.Unlock()
		if got == n && (n == 0 || clk.HasWaiters()) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%d requests wait, want %d", got, n)
		}
	}
}

// When several requests are waiting, only one of them (the leader) may run the dispatch timer. If
// the leader is canceled, another waiting request must take over the timer.
func TestOneWaiterLeads(t *testing.T) {
	t.Parallel()
	b, clk := emptied(Options{Rate: 10, Burst: 1, MaxWait: 10 * time.Second})
	ctx, giveUp := context.WithCancel(t.Context())
	var given, went sync.WaitGroup
	wait := func(ctx context.Context, want error, g *sync.WaitGroup) {
		g.Go(func() {
			if err := b.Acquire(ctx, read()); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
		})
	}
	wait(ctx, context.Canceled, &given) // this waiter becomes the leader
	waiting(t, b, clk, 1)
	for range 20 {
		wait(t.Context(), nil, &went)
		wait(ctx, context.Canceled, &given)
	}
	waiting(t, b, clk, 41)
	if n := clk.Waiters(); n != 1 {
		t.Errorf("%d waiters have a timer, want 1", n)
	}
	giveUp()
	given.Wait()
	for left := 20; left > 0; left-- {
		waiting(t, b, clk, left)
		clk.Step(100 * time.Millisecond)
	}
	went.Wait()
	if b.turn != nil {
		t.Error("the limiter has a reservation although the queue is empty")
	}
}

// In this test, three requests are queued and then canceled. When the next turn is due, exactly one
// new request must be able to use it. The cancellations must neither waste that turn nor add extra
// turns.
func TestCanceledWaitReturnsItsReservation(t *testing.T) {
	t.Parallel()
	b, clk := emptied(Options{Rate: 10, Burst: 1, MaxWait: time.Second})
	for range 3 {
		w, err := b.enqueue("did:a", bulk)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := b.cancelWait(ctx, w); !errors.Is(err, context.Canceled) {
			t.Errorf("canceled wait: got %v, want context.Canceled", err)
		}
	}
	clk.Step(100 * time.Millisecond)
	if w, err := b.enqueue("did:b", bulk); w != nil || err != nil {
		t.Errorf("enqueue = %v, %v; want the unused turn immediately", w, err)
	}
	if w, err := b.enqueue("did:b", bulk); w == nil {
		t.Errorf("a turn was given twice: %v", err)
	}
}

// In this test, the server returns status 429 while another request is waiting in the queue. The
// waiting request must be rejected.
func TestPauseEndsTheWait(t *testing.T) {
	t.Parallel()
	b, clk := emptied(Options{Rate: 10, Burst: 1})
	done := make(chan error, 1)
	go func() { done <- b.Acquire(t.Context(), read()) }()
	waiting(t, b, clk, 1)
	b.Observe(read(), 429, limitHeaders(3000, 0, start.Add(time.Minute)))
	clk.Step(100 * time.Millisecond)
	if err := <-done; retryAfter(err) != time.Minute-100*time.Millisecond {
		t.Errorf("got %v, want a refusal until the limit resets", err)
	}
}
