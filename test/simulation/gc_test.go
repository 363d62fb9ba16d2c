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

// A look for records that no contract stands behind takes nothing from a guest that was
// asked for meanwhile, wherever the look stood.
func TestGarbageCollectionKeepsAConcurrentRequest(t *testing.T) {
	const calls = 4 // of such a look, at least
	for stood := 0; ; stood++ {
		m := newCase(t, 1)
		a := m.askers[0]
		a.request(&v1alpha1.ComputeContractSpec{}) // whose records there are
		m.calm(time.Second)
		look := begin("alice", func(ctx context.Context) (time.Time, error) {
			return a.controllers[1].Reconcile(ctx, requester.Key{Workspace: workspace, Repo: repo})
		})
		more := true
		for range stood {
			_, more = look.next()
		}
		name := a.request(&v1alpha1.ComputeContractSpec{}).Name
		m.calm(time.Second)
		m.contract(name, v1alpha1.ComputeHeld)
		m.finish(look, func(*run) {})
		m.calm(time.Minute)
		m.contract(name, v1alpha1.ComputeHeld)
		for _, g := range m.guests {
			if !g.runs {
				t.Errorf("the look stood after %d calls: guest %s has ended", stood, g.address)
			}
		}
		if !more {
			if stood < calls {
				t.Errorf("a look has only %d calls", stood)
			}
			return
		}
	}
}

// An open request that no contract stands behind may be another installation's, and is
// left alone for as long as anybody waits for bids. Then it is closed.
func TestAbandonedRequestGetsAGracePeriod(t *testing.T) {
	m := newCase(t, 1)
	a := m.askers[0]
	a.request(&v1alpha1.ComputeContractSpec{}) // so that the account is looked after
	m.calm(time.Second)
	stray := atproto.Key{Collection: lexicons.MarketRFP, RKey: "somebody-elses"}
	value, _, err := market.Encode(&socialweb.MarketRfp{AuthorizedKey: "ssh-ed25519 AAAA", ReadyWithinSeconds: 600, CreatedAt: m.now.UTC().Format(time.RFC3339)})
	if err != nil {
		t.Fatal(err)
	}
	m.laws.tampered[a.did] = true
	a.put(stray, value)
	closed := func() bool {
		award := decode[socialweb.MarketAward](lexicons.MarketAward, a.current()[atproto.Key{Collection: lexicons.MarketAward, RKey: stray.RKey}])
		return award != nil && award.Release != nil
	}
	if m.calm(day); closed() {
		t.Error("it is closed after a day")
	}
	if m.calm(3 * day); !closed() {
		t.Error("it is open after four days")
	}
}
