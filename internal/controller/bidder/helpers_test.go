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
	start   = time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	errAway = errors.New("the PDS is away")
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

// request as it is seen, before anybody has bid.
func request() *Observed {
	return &Observed{
		Offer: anOffer(), Now: start, DID: us, Requester: alice, cids: map[string]string{},
		Remote: &RequesterState{RFP: &Record[socialweb.MarketRfp]{market.Ref{Uri: rfpURI, Cid: someCID}, aRequest()}},
	}
}

// bid of ours, as Decide makes it.
func (s *Observed) withBid(t *testing.T) *Observed {
	n := Decide(s)
	if n.Bid == nil {
		t.Fatalf("no bid: %+v", n)
	}
	n.Bid.Rfp = new(*n.Bid.Rfp) // what is read isn't what was written
	key := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(rfpURI)}
	s.Bid = &Record[socialweb.MarketBid]{market.Ref{Uri: market.URI(us, key), Cid: someCID}, n.Bid}
	return s
}

func (s *Observed) award(bid *market.Ref) *Observed {
	s.Remote.Award = &Record[socialweb.MarketAward]{market.Ref{}, &socialweb.MarketAward{Holder: "h", Rfp: new(s.Remote.RFP.Ref), Bid: bid}}
	s.Remote.Heartbeat = &Record[socialweb.MarketRequester]{market.Ref{}, &socialweb.MarketRequester{RefreshedAt: s.stamp(), TermSeconds: 7 * 24 * 3600}}
	return s
}

// stand writes the receipt that Decide wants.
func (s *Observed) stand(t *testing.T) *Observed {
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

// runs has the guest of a claim, which answers, and a receipt that says so.
func runs(t *testing.T) *Observed {
	s := request().withBid(t)
	s.award(&s.Bid.Ref).stand(t)
	s.Deployment = Decide(s).Create
	if s.Deployment == nil {
		t.Fatal("no guest is made")
	}
	s.Deployment.Status.Phase = v1alpha1.DeploymentReady
	s.Deployment.Status.Guests = []v1alpha1.GuestStatus{{
		Phase: v1alpha1.GuestRunning, SSHHostKeys: []string{"k"}, Endpoints: []v1alpha1.GuestEndpoint{{Name: "ssh", Address: "10.0.0.1", Port: 22}},
	}}
	return s.stand(t)
}

func quantity(s string) *resource.Quantity { return new(resource.MustParse(s)) }
