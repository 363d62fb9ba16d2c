package bidder

import (
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const (
	us, alice, bob = "did:web:us.test", "did:web:alice.test", "did:web:bob.test"
	someCID        = "bafyreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy"
	rfpURI         = "at://" + alice + "/" + lexicons.MarketRFP + "/x-1"
)

var (
	start          = time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	errUnavailable = errors.New("the PDS is unavailable")
)

func anOffer() *v1alpha1.ComputeOffer {
	return &v1alpha1.ComputeOffer{
		ObjectMeta: metav1.ObjectMeta{Name: "offer", UID: "ours"},
		Spec: v1alpha1.ComputeOfferSpec{
			Provider: "local", Images: []v1alpha1.OfferedImage{{Name: "debian", Source: "debian-13"}, {Name: "alpine", Source: "alpine-3"}},
			Requesters: []string{alice}, KeepUnreachableSeconds: new(int32(30 * 24 * 3600)),
		},
	}
}

func aRequest() *socialweb.MarketRfp {
	return &socialweb.MarketRfp{AuthorizedKey: "ssh-ed25519 AAAA", ReadyWithinSeconds: 600, CreatedAt: "2026-12-01T00:00:00Z"}
}

// The request helper returns the observed state of a request that has no bids yet.
func request() *Observed {
	return &Observed{
		Offer: anOffer(), Now: start, DID: us, Requester: alice, cids: map[string]string{},
		Remote: &RequesterState{RFP: &Record[socialweb.MarketRfp]{market.Ref{Uri: rfpURI, Cid: someCID}, aRequest()}},
	}
}

// withBid adds the bid that Decide produces.
func (s *Observed) withBid(t *testing.T) *Observed {
	n := Decide(s)
	if n.Bid == nil {
		t.Fatalf("no bid: %+v", n)
	}
	n.Bid.Rfp = new(*n.Bid.Rfp) // Copy the reference, as reading the record back would.
	key := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(rfpURI)}
	s.Bid = &Record[socialweb.MarketBid]{market.Ref{Uri: market.URI(us, key), Cid: someCID}, n.Bid}
	return s
}

func (s *Observed) award(bid *market.Ref) *Observed {
	s.Remote.Award = &Record[socialweb.MarketAward]{market.Ref{}, &socialweb.MarketAward{Holder: "h", Rfp: new(s.Remote.RFP.Ref), Bid: bid}}
	s.Remote.Heartbeat = &Record[socialweb.MarketRequester]{market.Ref{}, &socialweb.MarketRequester{RefreshedAt: s.stamp(), TermSeconds: 7 * 24 * 3600}}
	return s
}

// withReceipt adds the receipt that Decide produces.
func (s *Observed) withReceipt(t *testing.T) *Observed {
	n := Decide(s)
	if n.Receipt == nil {
		t.Fatalf("no receipt: %+v", n)
	}
	_, cid, err := market.Encode(n.Receipt)
	if err != nil {
		t.Fatal(err)
	}
	s.Receipt = &Record[socialweb.MarketReceipt]{market.Ref{Cid: cid}, n.Receipt}
	return s
}

// runningGuest returns the observed state of a claimed request. Its guest is ready, and its receipt
// is in the state "held".
func runningGuest(t *testing.T) *Observed {
	s := request().withBid(t)
	s.award(&s.Bid.Ref).withReceipt(t)
	s.Deployment = Decide(s).Create
	if s.Deployment == nil {
		t.Fatal("Decide did not create a guest")
	}
	s.Deployment.Status.Phase = v1alpha1.DeploymentReady
	s.Deployment.Status.Guests = []v1alpha1.GuestStatus{{
		Phase: v1alpha1.GuestRunning, SSHHostKeys: []string{"k"}, Endpoints: []v1alpha1.GuestEndpoint{{Name: "ssh", Address: "10.0.0.1", Port: 22}},
	}}
	return s.withReceipt(t)
}

func quantity(s string) *resource.Quantity { return new(resource.MustParse(s)) }
