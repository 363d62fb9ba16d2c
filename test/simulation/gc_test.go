package simulation

import (
	"context"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The requester garbage-collects records that have no ComputeContract. This test pauses the garbage
// collector just before an API call, and requests a guest in the meantime. The garbage collector
// must leave that guest alone. The test repeats this for each of the garbage collector's API calls.
func TestGarbageCollectionKeepsAConcurrentRequest(t *testing.T) {
	t.Parallel()
	const calls = 4 // the minimum number of calls in one collection
	for pausedAfter := 0; ; pausedAfter++ {
		m := newCase(t, 1)
		a := m.requesters[0]
		a.request(&v1alpha1.ComputeContractSpec{}) // This gives the collection some records to examine.
		m.runFor(time.Second)
		collection := begin("alice", func(ctx context.Context) (time.Time, error) {
			return a.controllers[1].Reconcile(ctx, requester.Key{Workspace: workspace, Repo: repo})
		})
		more := true
		for range pausedAfter {
			_, more = collection.next()
		}
		name := a.request(&v1alpha1.ComputeContractSpec{}).Name
		m.runFor(time.Second)
		m.contract(name, v1alpha1.ComputeHeld)
		m.finish(collection, func(*run) {})
		m.runFor(time.Minute)
		m.contract(name, v1alpha1.ComputeHeld)
		for _, g := range m.guests {
			if !g.runs {
				t.Errorf("collection paused after %d calls: guest %s has ended", pausedAfter, g.address)
			}
		}
		if !more {
			if pausedAfter < calls {
				t.Errorf("the collection made only %d calls, want at least 4", pausedAfter)
			}
			return
		}
	}
}

// Suppose that the requester finds an open rfp that has no ComputeContract. The rfp may belong to
// another installation, so the requester must not close it at once. The requester must wait until
// no installation can still be expecting bids for that rfp.
func TestAbandonedRequestGetsAGracePeriod(t *testing.T) {
	t.Parallel()
	m := newCase(t, 1)
	a := m.requesters[0]
	a.request(&v1alpha1.ComputeContractSpec{}) // The requester collects garbage only for an account in use.
	m.runFor(time.Second)
	orphan := atproto.Key{Collection: lexicons.MarketRFP, RKey: "somebody-elses"}
	value, _, err := market.Encode(&socialweb.MarketRfp{AuthorizedKey: "ssh-ed25519 AAAA", ReadyWithinSeconds: 600, CreatedAt: m.now.UTC().Format(time.RFC3339)})
	if err != nil {
		t.Fatal(err)
	}
	m.invariants.tampered[a.did] = true
	a.put(orphan, value)
	closed := func() bool {
		award := decode[socialweb.MarketAward](lexicons.MarketAward, a.current()[atproto.Key{Collection: lexicons.MarketAward, RKey: orphan.RKey}])
		return award != nil && award.Release != nil
	}
	if m.runFor(day); closed() {
		t.Error("the rfp is closed after one day, want it open")
	}
	if m.runFor(3 * day); !closed() {
		t.Error("the rfp is open after four days, want it closed")
	}
}
