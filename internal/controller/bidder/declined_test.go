package bidder

import (
	"context"
	"slices"
	"testing"

	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// requesters is a fake network that returns the same records for every DID.
type requesters struct{ records }

func (r requesters) Read(ctx context.Context, _ string, key atproto.Key) (*atproto.Record, error) {
	return r.Get(ctx, key)
}

func (r requesters) ReadFresh(ctx context.Context, _ string, key atproto.Key) (*atproto.Record, error) {
	return r.Get(ctx, key)
}

func (r requesters) List(ctx context.Context, _, collection string) (map[string]*atproto.Record, error) {
	return r.records.List(ctx, collection)
}

// The bidder declines a request because it has no capacity. It must bid on that request after a
// guest is deleted or the offer's limit is raised.
func TestDeclinedRequestGetsABidWhenCapacityIsFree(t *testing.T) {
	offer, request := Key{Offer: "offer"}, Key{Offer: "offer", Requester: alice, RKey: "x-1"}
	bid := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(rfpURI)}
	for name, free := range map[string]func(*provider, *v1alpha1.ComputeOffer){
		"a guest is deleted": func(p *provider, _ *v1alpha1.ComputeOffer) { p.guests = nil },
		"the offer allows more": func(_ *provider, o *v1alpha1.ComputeOffer) {
			o.Generation, o.Spec.GuestsPerRequester = 2, new(int32(2))
		},
	} {
		o := anOffer()
		o.Generation, o.Spec.GuestsPerRequester, o.Status.DID = 1, new(int32(1)), us
		guest := &v1alpha1.ManagedDeployment{Spec: v1alpha1.ManagedDeploymentSpec{Tenant: alice}}
		p := &provider{offers: map[string]*v1alpha1.ComputeOffer{o.Name: o}, guests: map[string][]*v1alpha1.ManagedDeployment{o.Name: {guest}}, own: records{}}
		others := requesters{records{}}
		if _, err := market.Put(t.Context(), others, alice, atproto.Key{Collection: lexicons.MarketRFP, RKey: request.RKey}, aRequest(), ""); err != nil {
			t.Fatal(err)
		}
		var enqueued []Key
		r := NewReconciler(&Environment{
			API: p, Remote: others, Clock: clocktesting.NewFakePassiveClock(start), Enqueue: func(k Key) { enqueued = append(enqueued, k) }, Follow: func(Key, []string) {},
		})
		reconcile := func(keys ...Key) {
			t.Helper()
			for _, k := range keys {
				if _, err := r.Reconcile(t.Context(), k); err != nil {
					t.Fatal(err)
				}
			}
		}
		reconcile(offer, request, offer)
		if p.own[bid] != nil || len(enqueued) > 0 {
			t.Fatalf("%s: enqueued %v with bid %v, want no keys and no bid", name, enqueued, p.own[bid])
		}
		free(p, p.offers[o.Name])
		reconcile(offer)
		if !slices.Equal(enqueued, []Key{request}) {
			t.Errorf("%s: enqueued %v, want the declined request", name, enqueued)
		}
		if reconcile(request); p.own[bid] == nil {
			t.Errorf("%s: there is no bid", name)
		}
	}
}

// The bidder keeps a list of declined requests. If a request names only other bidders, it is not
// added to the list. Otherwise anyone could fill the list by publishing such requests.
func TestRequestForOtherBiddersIsNotTracked(t *testing.T) {
	s := request()
	s.Remote.Full = "no room"
	if n := Decide(s); !n.Declined {
		t.Errorf("decision without capacity = %+v, want Declined", n)
	}
	s.Remote.RFP.Value.BidderDids = []string{bob}
	if n := Decide(s); n.Declined {
		t.Errorf("decision for other bidders = %+v, want Declined to be false", n)
	}
}

// Capacity can become free while the bidder is reconciling a request. In that case, the bidder must
// retry the request at once, and must not wait for the next change in capacity.
func TestCapacityFreedDuringReconcile(t *testing.T) {
	var declined declinedRequests
	k := Key{Offer: "offer", Requester: alice, RKey: "x-1"}
	since := declined.version(k)
	declined.changed(k)
	if declined.add(k, since) {
		t.Error("add accepted a request with a stale version")
	}
	if !declined.add(k, declined.version(k)) || !slices.Equal(declined.changed(k), []Key{k}) || len(declined.changed(k)) > 0 {
		t.Error("want the request to be tracked, and to be returned by exactly one change")
	}
}
