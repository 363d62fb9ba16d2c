package events

import (
	"sync"
	"testing"
)

func TestSubscriptionBeginsWithAGap(t *testing.T) {
	u := newHub()
	before, after := newRecorder(), newRecorder()
	u.subscribe("did:a", before.handle)
	before.none(t)
	u.setConnected(true)
	before.want(t, Gap, "")
	u.subscribe("did:a", after.handle)
	after.want(t, Gap, "")
	u.setConnected(false)
	u.setConnected(true)
	before.none(t) // a reconnect alone does not cause a Gap

	// Suppose that an event arrives before setConnected(true) is called. A new subscriber must
	// still receive a Gap before that event.
	early := newRecorder()
	u.setConnected(false)
	u.subscribe("did:b", early.handle)
	u.deliver(Event{Kind: Account, DID: "did:b"})
	early.want(t, Gap, "")
	early.want(t, Account, "")
	u.setConnected(true)
	early.none(t)
}

func TestEventsReachOnlyTheirSubscribers(t *testing.T) {
	u := newHub()
	u.setConnected(true)
	a1, a2, b := newRecorder(), newRecorder(), newRecorder()
	u.subscribe("did:a", a1.handle)
	cancel := u.subscribe("did:a", a2.handle)
	u.subscribe("did:b", b.handle)
	for _, r := range []*recorder{a1, a2, b} {
		r.want(t, Gap, "")
	}
	u.deliver(Event{Kind: Commit, DID: "did:a", Rev: "1"})
	a1.want(t, Commit, "1")
	a2.want(t, Commit, "1")
	cancel()
	cancel()
	u.deliver(Event{Kind: Commit, DID: "did:a", Rev: "2"})
	a1.want(t, Commit, "2")
	a2.none(t)
	b.none(t)
	u.gapAll("all")
	a1.want(t, Gap, "")
	b.want(t, Gap, "")
	if got := u.dids(); len(got) != 2 || got[0] != "did:a" || got[1] != "did:b" {
		t.Errorf("dids = %v, want did:a and did:b", got)
	}
}

// The hub signals a change whenever the set of subscribed DIDs changes. Reading the set with dids()
// must clear that signal. Otherwise, an event source would reconnect although it already uses the
// current set.
func TestDIDsClearsTheChangeSignal(t *testing.T) {
	u := newHub()
	signaled := func() bool {
		select {
		case <-u.changed:
			return true
		default:
			return false
		}
	}
	cancel := u.subscribe("did:a", func(Event) {})
	if dids := u.dids(); len(dids) != 1 || signaled() {
		t.Errorf("dids = %v, want one DID and no pending change signal", dids)
	}
	cancel()
	if !signaled() {
		t.Error("canceling a subscription did not signal a change")
	}
}

// After a subscription's cancel function has returned, the subscription's handler must not be
// running and must never run again.
func TestCancelWaitsForTheHandler(t *testing.T) {
	u := newHub()
	u.setConnected(true)
	for range 200 {
		var mu sync.Mutex
		cancelled := false
		cancel := u.subscribe("did:a", func(Event) {
			mu.Lock()
			defer mu.Unlock()
			if cancelled {
				t.Error("called after cancel returned")
			}
		})
		var wg sync.WaitGroup
		wg.Go(func() { u.deliver(Event{Kind: Commit, DID: "did:a"}) })
		cancel()
		mu.Lock()
		cancelled = true
		mu.Unlock()
		wg.Wait()
	}
}

func TestBackoffGrowsWithinItsBounds(t *testing.T) {
	b := backoff{min: 100, max: 1000}
	for i, most := range []int64{150, 300, 600, 1200, 1500, 1500} {
		if d := int64(b.pause()); d < 50 || d > most {
			t.Errorf("pause %d is %d, want at most %d", i, d, most)
		}
	}
	b.reset()
	if d := b.pause(); d > 150 {
		t.Errorf("pause after a reset = %d, want at most 150", d)
	}
}
