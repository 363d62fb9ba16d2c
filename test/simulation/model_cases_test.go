package simulation

import (
	"context"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newCase is a world for one schedule: alice asks hugo, who has as many installations.
func newCase(t *testing.T, installations int, others ...string) *model {
	m := &model{world: newWorld(t.Fatalf), gone: map[string]bool{}}
	bidders := []string{"did:web:hugo.test"}
	for _, name := range others {
		bidders = append(bidders, "did:web:"+name)
	}
	m.addAsker("alice.test", 0, requester.Rules{Bidders: bidders, MaxPrice: market.Free})
	for range installations {
		m.addHost("hugo.test", 0)
	}
	return m
}

func (m *model) contract(name string, phase v1alpha1.ComputeContractPhase) *contract {
	c := m.askers[0].contracts[name]
	if c.Status.Phase != phase {
		m.fail("%s is %s, want %s: %s", name, c.Status.Phase, phase, c.Status.Message)
	}
	return c
}

// An award that was written by hand is never released. If the requester chooses the same bid, it
// uses the guest that already exists.
func TestForgedAward(t *testing.T) {
	m := newCase(t, 1, "ines.test") // who never bids, and is waited for
	m.account("ines.test")
	a, hugo := m.askers[0], m.hosts[0]
	name := a.request(&v1alpha1.ComputeContractSpec{Policy: requester.PolicyCheapest}).Name
	m.calm(time.Second)
	rfp := m.contract(name, v1alpha1.ComputeRequesting).Status.Attempt.RFP
	for rkey, r := range hugo.current().of(lexicons.MarketBid) {
		bid := market.Ref{Uri: market.URI(hugo.did, atproto.Key{Collection: lexicons.MarketBid, RKey: rkey}), Cid: r.CID}
		value, _, err := market.Encode(&socialweb.MarketAward{
			Holder: a.holder, Rfp: &market.Ref{Uri: rfp.URI, Cid: rfp.CID}, Bid: &bid, CreatedAt: "1999-12-01T00:00:00Z",
		})
		if err != nil {
			t.Fatal(err)
		}
		_, key := market.SplitURI(rfp.URI)
		a.put(atproto.Key{Collection: lexicons.MarketAward, RKey: key.RKey}, value)
	}
	m.laws.tampered[a.did] = true
	m.calm(time.Second)
	if len(m.guests) != 1 {
		t.Fatalf("%d guests are made of the forged award", len(m.guests))
	}
	m.calm(time.Minute)
	c := m.contract(name, v1alpha1.ComputeHeld)
	if g := m.guests[0]; !g.runs || g.isFor != string(c.UID) || len(m.guests) != 1 {
		t.Errorf("got %d guests, first %+v; want one running and configured guest", len(m.guests), g)
	}
}

// Two installations of one account are awarded the same bid at once: one has the guest.
func TestConcurrentClaimsCreateOneGuest(t *testing.T) {
	m := newCase(t, 2)
	a := m.askers[0]
	name := a.request(&v1alpha1.ComputeContractSpec{}).Name
	k := requester.Key{Workspace: workspace, Name: name}
	ask := func() {
		m.finish(begin("alice", func(ctx context.Context) (time.Time, error) { return a.controllers[1].Reconcile(ctx, k) }), func(*run) {})
	}
	bid := func(h *host) *run {
		key := requestKey(a.contracts[name].Status.Attempt.RFP.URI)
		return begin("hugo", func(ctx context.Context) (time.Time, error) { return h.controllers[1].Reconcile(ctx, key) })
	}
	for _, h := range m.hosts { // both have published their offer
		m.finish(begin("hugo", func(ctx context.Context) (time.Time, error) { return h.controllers[1].Reconcile(ctx, offerKey) }), func(*run) {})
		h.controllers[1].catchUp()
	}
	ask()
	m.finish(bid(m.hosts[0]), func(*run) {})
	ask()
	var runs []*run
	for _, h := range m.hosts { // both stand before their claim
		r := bid(h)
		for what, more := "read ", true; more && strings.HasPrefix(what, "read "); {
			what, more = r.next()
		}
		runs = append(runs, r)
	}
	for _, r := range runs {
		m.finish(r, func(*run) {})
	}
	m.calm(time.Minute)
	m.contract(name, v1alpha1.ComputeHeld)
	if len(m.guests) != 1 {
		t.Errorf("%d guests are made", len(m.guests))
	}
}

// Where anybody is admitted, the bids of those count that nobody has named, once they are
// announced; but not for a Secret.
func TestAnybodyBids(t *testing.T) {
	m := newCase(t, 1)
	a := m.askers[0]
	a.rules.Bidders = []string{requester.Anybody}
	name := a.request(&v1alpha1.ComputeContractSpec{}).Name
	secret := a.request(&v1alpha1.ComputeContractSpec{SecretsRef: &v1alpha1.SecretReference{Name: "s"}}).Name
	m.calm(10 * time.Second)
	m.contract(name, v1alpha1.ComputeHeld)
	m.contract(secret, v1alpha1.ComputePending)
}

// A bidder that was away for as long as its notice doesn't know that the requester was
// heard meanwhile: it gives notice anew.
func TestNoticeOfBidderThatWasAway(t *testing.T) {
	m := newCase(t, 1)
	alice, hugo := m.askers[0], m.hosts[0]
	name := alice.request(&v1alpha1.ComputeContractSpec{}).Name
	m.calm(time.Second)
	m.contract(name, v1alpha1.ComputeHeld)
	away := func(yes bool) { // with its controllers, whose retries would take the model long
		m.gone[alice.did] = yes
		alice.turn(yes)
	}
	away(true)
	m.calm(2 * day) // hugo gives notice
	if r := decode[socialweb.MarketReceipt](lexicons.MarketReceipt, hugo.current()[bidKey(m.guests[0].rfpURI)]); r.EndsAt == nil {
		t.Fatalf("no notice: %+v", r)
	}
	away(false)
	m.gone[hugo.did] = true
	m.calm(keepUnreachable)
	away(true)
	m.gone[hugo.did] = false
	hugo.controllers[0].start()
	m.calm(keepUnreachable - 2*day)
	if !m.guests[0].runs {
		t.Error("the guest has ended")
	}
	m.calm(4 * day)
	if m.guests[0].runs {
		t.Error("the guest is kept for ever")
	}
}

// A request that could be published only after its time gets its full time from then on.
func TestRequestPublishedTooLate(t *testing.T) {
	m := newCase(t, 1)
	a := m.askers[0]
	a.turn(true)
	name := a.request(&v1alpha1.ComputeContractSpec{}).Name
	m.calm(11 * time.Minute)
	m.contract(name, v1alpha1.ComputeRequesting)
	a.turn(false)
	m.calm(time.Minute)
	if n := m.contract(name, v1alpha1.ComputeHeld).Status.Attempt.Number; n != 1 {
		t.Errorf("held by attempt %d", n)
	}
}

// What a guest costs, from the request to its end: a call is a round trip to the API, and
// often on to a PDS.
func TestCallsOfAGuest(t *testing.T) {
	m := newCase(t, 1)
	a := m.askers[0]
	m.calm(time.Second)
	for _, most := range []int{40, 32} { // the first makes the sign of life
		m.calls = nil
		name := a.request(&v1alpha1.ComputeContractSpec{}).Name
		m.calm(time.Second)
		m.contract(name, v1alpha1.ComputeHeld)
		if n := len(m.calls); n > most {
			t.Errorf("%d calls until the guest is held, at most %d are needed:\n%s", n, most, strings.Join(m.calls, "\n"))
		}
	}
}

// Of a guest that has ended nothing is left in the end; of one whose contract was taken away
// by force, as well, but only after a user has released the orphan.
func TestNothingIsLeft(t *testing.T) {
	m := newCase(t, 1)
	a, hugo := m.askers[0], m.hosts[0]
	released, forced := a.request(&v1alpha1.ComputeContractSpec{}).Name, a.request(&v1alpha1.ComputeContractSpec{}).Name
	m.calm(time.Second)
	m.contract(forced, v1alpha1.ComputeHeld)
	a.change(released, func(c *contract) { c.Spec.Release = true })
	a.force(forced)
	m.calm(45 * day)
	m.contract(released, v1alpha1.ComputeReleased)
	if m.guests[0].runs == m.guests[1].runs || a.orphans == nil {
		t.Fatalf("want one running and reported orphan, got condition %v", a.orphans)
	}
	a.releaseOrphans()
	m.calm(time.Second)
	for _, g := range m.guests {
		if g.runs {
			t.Errorf("guest %s runs", g.address)
		}
	}
	m.calm(32 * day)
	for _, r := range []records{a.current(), hugo.current()} {
		for key := range r {
			if key.Collection != lexicons.MarketRequester && key.Collection != lexicons.MarketOffering {
				t.Errorf("%s is left", key.Path())
			}
		}
	}
}

func bidKey(rfpURI string) atproto.Key {
	return atproto.Key{Collection: lexicons.MarketReceipt, RKey: market.BidKey(rfpURI)}
}
