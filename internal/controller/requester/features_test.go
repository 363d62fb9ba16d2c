package requester

import (
	"context"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// biddingHosts serves a scenario's bids. It also serves an offering record for each host in the
// "features" map.
type biddingHosts struct {
	*scenarioEnv
	features      map[string][]string
	offeringReads int
}

func (h *biddingHosts) ReadEach(_ context.Context, dids []string, key atproto.Key) (map[string]*atproto.Record, map[string]error) {
	out := map[string]*atproto.Record{}
	add := func(did string, v market.Typed) {
		value, cid, err := market.Encode(v)
		if err != nil {
			h.s.t.Fatal(err)
		}
		out[did] = &atproto.Record{CID: cid, Value: value}
	}
	if key.Collection == lexicons.MarketBid {
		for _, b := range h.s.Bids {
			add(b.DID, b.Value)
		}
		return out, nil
	}
	for _, did := range dids {
		h.offeringReads++
		if features, ok := h.features[did]; ok {
			add(did, &socialweb.MarketOffering{
				Images: []*socialweb.MarketOffering_Image{{Name: "debian"}}, Features: features, KeepUnreachableSeconds: 30 * 24 * 3600, RefreshedAt: start.Format(time.RFC3339),
			})
		}
	}
	return out, nil
}

// bidsFrom returns a world in which all of the given hosts have bid on a contract.
func bidsFrom(t *testing.T, spec *v1alpha1.ComputeContractSpec, features map[string][]string, hosts ...string) *biddingHosts {
	s := newScenario(t, spec, hosts...)
	s.decide()
	for _, did := range hosts {
		s.bid(did, "0", "EUR")
	}
	h := &biddingHosts{scenarioEnv: newScenarioEnv(s), features: features}
	h.r.Remote = h
	return h
}

func TestBidLosesWithoutARequiredFeature(t *testing.T) {
	for name, c := range map[string]struct {
		spec   v1alpha1.ComputeContractSpec
		winner string
		reads  int
	}{
		"onPowerOff: Stop":    {v1alpha1.ComputeContractSpec{OnPowerOff: v1alpha1.PowerOffStop}, ben, 2},
		"powerState: Stopped": {v1alpha1.ComputeContractSpec{PowerState: v1alpha1.PowerStopped}, ben, 2},
		"defaults":            {v1alpha1.ComputeContractSpec{OnPowerOff: v1alpha1.PowerOffRelease, PowerState: v1alpha1.PowerRunning, RestartToken: "1"}, ann, 0},
	} {
		h := bidsFrom(t, &c.spec, map[string][]string{ann: nil, ben: {market.FeaturePower}}, ann, ben)
		if err := h.reconcileAt(0); err != nil || h.s.Contract.Status.Winner != c.winner || h.offeringReads != c.reads {
			t.Errorf("%s: %q won after %d reads of offerings (%v), want %q after %d", name, h.s.Contract.Status.Winner, h.offeringReads, err, c.winner, c.reads)
		}
		if got := h.s.lost(ann); c.winner != ann && !strings.Contains(got, name) {
			t.Errorf("%s: the other bid lost because %q, want a reason that names the field", name, got)
		}
	}
}

func TestContractWaitsForAnOfferingAndReportsTheMissingFeature(t *testing.T) {
	h := bidsFrom(t, &v1alpha1.ComputeContractSpec{OnPowerOff: v1alpha1.PowerOffStop}, map[string][]string{}, ann)
	expect := func(after time.Duration, phase v1alpha1.ComputeContractPhase, message string) {
		t.Helper()
		err := h.reconcileAt(after)
		if got := h.s.Contract.Status; err != nil || got.Phase != phase || got.Winner != "" || !strings.Contains(got.Message, message) {
			t.Errorf("after %s: got %s, winner %q, message %q (%v), want %s, no winner and %q", after, got.Phase, got.Winner, got.Message, err, phase, message)
		}
	}
	expect(0, v1alpha1.ComputeRequesting, "")
	expect(time.Minute, v1alpha1.ComputeRequesting, offeringUnavailable)
	h.features[ann] = nil
	expect(2*time.Minute, v1alpha1.ComputeFailed, `lacks the feature "power"`)
}
