package bidder

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// countingProvider counts the reads of the bidder's own records.
type countingProvider struct {
	*provider
	reads int
}

func (p *countingProvider) Own(string, string) (market.Own, error) {
	return countingRecords{p.own, &p.reads}, nil
}

type countingRecords struct {
	records
	reads *int
}

func (r countingRecords) Get(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
	*r.reads++
	return r.records.Get(ctx, key)
}

func TestFirstBid(t *testing.T) {
	k := Key{Offer: "offer", Requester: alice, RKey: "x-1"}
	for name, c := range map[string]struct {
		startedAfterRFP, closed bool
		ownReads                int
	}{
		"a new rfp needs no read of the bidder's records": {},
		"an earlier process may have bid":                 {startedAfterRFP: true, ownReads: 2},
		"a closed rfp gets no bid":                        {closed: true, ownReads: 2},
	} {
		t.Run(name, func(t *testing.T) {
			o, now, theirs, ours := anOffer(), start, requesters{records{}}, records{}
			o.Status.DID = us
			rfp, err := market.Put(t.Context(), theirs, alice, atproto.Key{Collection: lexicons.MarketRFP, RKey: k.RKey}, aRequest(), "")
			require.NoError(t, err)
			if c.closed {
				at := aRequest().CreatedAt
				award := &socialweb.MarketAward{Holder: "h", Rfp: &rfp, CreatedAt: at, Release: &socialweb.MarketAward_Release{At: at}}
				_, err = market.Put(t.Context(), theirs, alice, atproto.Key{Collection: lexicons.MarketAward, RKey: k.RKey}, award, "")
				require.NoError(t, err)
			}
			if c.startedAfterRFP {
				now = now.Add(time.Second)
			}
			api := &countingProvider{provider: &provider{offers: map[string]*v1alpha1.ComputeOffer{o.Name: o}, own: ours}}
			r := NewReconciler(&Environment{API: api, Remote: theirs, Clock: clocktesting.NewFakePassiveClock(now), Poller: &market.Poller[Key]{}, Parallel: parallel})
			for range 2 { // the second reconcile is a poll
				requeueAt, err := r.Reconcile(t.Context(), k)
				require.NoError(t, err)
				require.Equal(t, c.closed, requeueAt.IsZero(), "only a bid is followed by a poll")
			}
			require.Equal(t, c.closed, ours[atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(rfpURI)}] == nil)
			require.Equal(t, c.ownReads, api.reads)
		})
	}
}
