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

// requesters have the same records, whoever is asked for.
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

// A request that found no room gets its bid once a guest has gone, or the offer allows more.
func TestRoomThatBecomesFree(t *testing.T) {
	offer, request := Key{Offer: "offer"}, Key{Offer: "offer", Requester: alice, RKey: "x-1"}
	bid := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(rfpURI)}
	for name, free := range map[string]func(*provider, *v1alpha1.ComputeOffer){
		"a guest has gone": func(p *provider, _ *v1alpha1.ComputeOffer) { p.guests = nil },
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
		var woken []Key
		r := NewReconciler(&Environment{
			API: p, Remote: others, Clock: clocktesting.NewFakePassiveClock(start), Enqueue: func(k Key) { woken = append(woken, k) }, Follow: func(Key, []string) {},
		})
		look := func(keys ...Key) {
			t.Helper()
			for _, k := range keys {
				if _, err := r.Reconcile(t.Context(), k); err != nil {
					t.Fatal(err)
				}
			}
		}
		look(offer, request, offer)
		if p.own[bid] != nil || len(woken) > 0 {
			t.Fatalf("%s: woken are %v, and there is a bid: %v", name, woken, p.own[bid])
		}
		free(p, p.offers[o.Name])
		look(offer)
		if !slices.Equal(woken, []Key{request}) {
			t.Errorf("%s: woken are %v", name, woken)
		}
		if look(request); p.own[bid] == nil {
			t.Errorf("%s: there is no bid", name)
		}
	}
}

// A request that names other bidders takes no place among those that wait: anybody may write one.
func TestRequestsOfOthersDoNotWait(t *testing.T) {
	s := request()
	s.Remote.Full = "no room"
	if n := Decide(s); !n.Declined {
		t.Errorf("one that finds no room: %+v", n)
	}
	s.Remote.RFP.Value.BidderDids = []string{bob}
	if n := Decide(s); n.Declined {
		t.Errorf("one for others: %+v", n)
	}
}

// A request is looked at again at once where there may be more room since it was looked at.
func TestRoomWhileLooking(t *testing.T) {
	var turned declinedRequests
	k := Key{Offer: "offer", Requester: alice, RKey: "x-1"}
	since := turned.version(k)
	turned.changed(k)
	if turned.add(k, since) {
		t.Error("it waits for the next change")
	}
	if !turned.add(k, turned.version(k)) || !slices.Equal(turned.changed(k), []Key{k}) || len(turned.changed(k)) > 0 {
		t.Error("it doesn't wait, or is told twice")
	}
}
