package requester

import (
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	us, ann, ben, eve = "did:web:us.test", "did:web:ann.test", "did:web:ben.test", "did:web:eve.test"
	bidCID            = "bafyreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy"
	hostKey           = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ1hAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
)

var (
	start          = time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	errUnavailable = errors.New("no route to host")
	fiveCents      = market.Price{PerHour: must(market.ParsePrice("0.05 EUR/hour")).PerHour, Currency: "EUR"}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A scenario contains a ComputeContract and its observed state. A test advances the scenario by
// calling Decide.
type scenario struct {
	t *testing.T
	*Rules
	*Observed
}

func newScenario(t *testing.T, spec *v1alpha1.ComputeContractSpec, bidders ...string) *scenario {
	c := &v1alpha1.ComputeContract{Spec: *spec}
	c.Name, c.UID, c.Status.Phase = "c", "uid", v1alpha1.ComputePending
	return &scenario{t, &Rules{Bidders: bidders, MaxPrice: fiveCents}, &Observed{
		Contract: c, Now: start, Account: &Account{Repo: "repo", DID: us, Holder: "holder"}, Authority: "ssh-ed25519 AAAA", ReceiptRead: true,
	}}
}

// decide calls Decide once, stores the resulting status in the contract, and returns the decision.
func (s *scenario) decide() Decision {
	s.t.Helper()
	n := Decide(s.Rules, s.Observed)
	if n.Status != nil {
		s.Contract.Status = *n.Status
	}
	return n
}

// bid adds a bid from the given DID. If amount is empty, the bid is free.
func (s *scenario) bid(did, amount, currency string) {
	v := &socialweb.MarketBid{Rfp: refOf(&s.Contract.Status.Attempt.RFP), CreatedAt: stamp(s.Contract.Status.Attempt.StartedAt)}
	if amount != "" {
		v.Price = &socialweb.MarketBid_Price{Amount: amount, Currency: currency, Per: "hour"}
	}
	key := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(v.Rfp.Uri)}
	s.Bids = append(s.Bids, Bid{market.Ref{Uri: market.URI(did, key), Cid: bidCID}, did, v})
}

// lost returns the reason why the given bidder's bid was rejected. It reads the reason
// from the status.
func (s *scenario) lost(did string) string {
	for _, b := range s.Contract.Status.Attempt.Bids {
		if b.Bidder == did {
			return b.Lost
		}
	}
	return "it wasn't considered"
}

// awarded returns a scenario in which the bidder "ann" has won.
func awarded(t *testing.T) *scenario {
	s := newScenario(t, &v1alpha1.ComputeContractSpec{}, ann, ben)
	s.decide()
	s.bid(ann, "", "")
	if s.decide(); s.Contract.Status.Winner != ann {
		t.Fatalf("nobody won: %+v", s.Contract.Status)
	}
	return s
}

// receipt adds a receipt from the bidder "ann". The receipt has the given state, an SSH
// endpoint and a host key.
func (s *scenario) receipt(state string) *Receipt {
	a := s.Contract.Status.Attempt
	s.Receipt = &Receipt{market.Ref{Uri: "at://" + ann + "/" + lexicons.MarketReceipt + "/x", Cid: bidCID}, &socialweb.MarketReceipt{
		Rfp: refOf(&a.RFP), Bid: refOf(a.Bid), State: state, SshHostKeys: []string{hostKey},
		Endpoints: []*socialweb.MarketReceipt_Endpoint{{Name: "ssh", Address: "guest.ann.test", Port: 22}},
	}}
	return s.Receipt
}

// held returns a scenario in which the bidder "ann" runs the guest and the contract is Held.
func held(t *testing.T) *scenario {
	s := awarded(t)
	s.receipt(market.ReceiptHeld)
	s.decide()
	s.Guest = &guest.Status{Phase: guest.Done}
	if s.decide(); s.Contract.Status.Phase != v1alpha1.ComputeHeld {
		t.Fatalf("status = %+v, want Held", s.Contract.Status)
	}
	s.Guest = nil
	return s
}

func quantity(s string) *resource.Quantity { return new(resource.MustParse(s)) }
