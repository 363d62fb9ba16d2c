package requester

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// If the requester cannot begin to fulfill a contract, a condition states the reason. The contract
// stays Pending, so that another fulfiller can handle it.
func TestUnfulfillableContractStaysPending(t *testing.T) {
	for name, c := range map[string]struct {
		spec    v1alpha1.ComputeContractSpec
		bidders []string
		change  func(*scenario)
		reason  string
	}{
		"an unknown policy": {v1alpha1.ComputeContractSpec{Policy: "lottery"}, []string{ann}, nil, v1alpha1.ReasonUnknownPolicy},
		"no account":        {v1alpha1.ComputeContractSpec{}, []string{ann}, func(s *scenario) { s.Account, s.NoAccount = nil, "why" }, v1alpha1.ReasonNoAccount},
		"nobody admitted":   {v1alpha1.ComputeContractSpec{}, nil, nil, v1alpha1.ReasonNobodyAsked},
		"all denied":        {v1alpha1.ComputeContractSpec{DenyBidderDIDs: []string{ann}}, []string{ann}, nil, v1alpha1.ReasonNobodyAsked},
		"a Secret without named bidders": {
			v1alpha1.ComputeContractSpec{SecretsRef: &v1alpha1.SecretReference{Name: "s"}}, []string{Anybody}, nil, v1alpha1.ReasonNobodyAsked,
		},
	} {
		s := newScenario(t, &c.spec, c.bidders...)
		if c.change != nil {
			c.change(s)
		}
		s.decide()
		found := condition(s.Contract.Status.Conditions, v1alpha1.ConditionBidderFound)
		if found == nil || found.Reason != c.reason || s.Contract.Status.Phase != v1alpha1.ComputePending || s.Contract.Status.Attempt != nil {
			t.Errorf("%s: status = %+v, want Pending with reason %s", name, s.Contract.Status, c.reason)
		}
		if n := s.decide(); n.Status != nil {
			t.Errorf("%s: the second decision writes the status again", name)
		}
	}
}

func TestPolicies(t *testing.T) {
	spec := func(policy string, args ...string) v1alpha1.ComputeContractSpec {
		return v1alpha1.ComputeContractSpec{Policy: policy, PolicyArgs: args}
	}
	for name, c := range map[string]struct {
		spec   v1alpha1.ComputeContractSpec
		bids   []string // bids contains pairs of bidder and price, in the order of arrival.
		early  string   // early is the winner while the bid window is open.
		winner string   // winner is the winner after the window has closed.
	}{
		"first accepts the first bid":              {spec(""), []string{ben, "0.05"}, ben, ben},
		"cheapest waits":                           {spec(PolicyCheapest), []string{ben, "0.05"}, "", ben},
		"cheapest stops waiting when all have bid": {spec(PolicyCheapest), []string{ben, "0.05", ann, "0.01", eve, "0.02"}, ann, ann},
		"cheapest breaks a tie by order":           {spec(PolicyCheapest), []string{ben, "0.01", ann, "0.01", eve, "0.02"}, ben, ben},
		"prefer accepts its favorite at once":      {spec(PolicyPrefer, eve, ann), []string{eve, "0.05"}, eve, eve},
		"prefer waits for its favorite":            {spec(PolicyPrefer, eve, ann), []string{ann, "0.01"}, "", ann},
		"prefer accepts others after the window":   {spec(PolicyPrefer, eve), []string{ben, "0.01"}, "", ben},
	} {
		s := newScenario(t, &c.spec, ann, ben, eve)
		s.decide()
		for i := 0; i < len(c.bids); i += 2 {
			s.bid(c.bids[i], c.bids[i+1], "EUR")
		}
		n := s.decide()
		if got := s.Contract.Status.Winner; got != c.early {
			t.Errorf("%s: early winner = %q, want %q", name, got, c.early)
		}
		if s.Contract.Status.Winner == "" {
			if !n.RequeueAt.Equal(start.Add(bidWindow)) {
				t.Errorf("%s: requeued at %s, want the end of the bid window", name, n.RequeueAt)
			}
			s.Now = start.Add(bidWindow)
			s.decide()
		}
		if got := s.Contract.Status.Winner; got != c.winner {
			t.Errorf("%s: winner = %q, want %q", name, got, c.winner)
		}
	}
}

// The status records why a bid was rejected, and another bid can still win.
func TestBidsThatLose(t *testing.T) {
	for name, c := range map[string]struct {
		bid  func(*scenario)
		want string
	}{
		"too expensive":     {func(s *scenario) { s.bid(ann, "0.06", "EUR") }, "it costs 0.06 EUR/hour, but the limit is 0.05 EUR/hour (--max-price; standalone: request.maxPrice)"},
		"another currency":  {func(s *scenario) { s.bid(ann, "0.01", "USD") }, "its price is in USD, but the price limit is in EUR (--max-price; standalone: request.maxPrice)"},
		"a malformed price": {func(s *scenario) { s.bid(ann, "cheap", "EUR") }, `its price is invalid: amount "cheap": not a number like 0.05`},
		"for another request": {func(s *scenario) {
			s.bid(ann, "", "")
			s.Bids[0].Value.Rfp.Cid = "other"
		}, "it is for another request"},
		"an unlisted bidder": {func(s *scenario) { s.bid(eve, "", "") }, "it is not an allowed bidder"},
		"a bidder that failed earlier": {func(s *scenario) {
			s.Contract.Status.Attempt.FailedBidders = []string{ann}
			s.bid(ann, "", "")
		}, "it failed an earlier attempt of this contract"},
		"a denied bidder": {func(s *scenario) {
			s.Contract.Spec.DenyBidderDIDs = []string{ann}
			s.bid(ann, "", "")
		}, "it is in denyBidderDids"},
	} {
		s := newScenario(t, &v1alpha1.ComputeContractSpec{}, ann, ben)
		s.decide()
		c.bid(s)
		s.decide()
		if got := s.lost(s.Bids[0].DID); got != c.want || s.Contract.Status.Winner != "" {
			t.Errorf("%s: reason = %q, want %q and no winner", name, got, c.want)
		}
		s.bid(ben, "", "")
		if s.decide(); s.Contract.Status.Winner != ben {
			t.Errorf("%s: the rejected bid prevents a valid bid from winning", name)
		}
	}
}

// If there are no bids, the requester uses the bidders' offering records to explain the cause in
// the status. It keeps waiting only if the cause may be temporary.
func TestNobodyBids(t *testing.T) {
	debian := []*socialweb.MarketOffering_Image{{Name: "debian"}, {Name: "alpine"}}
	spec := v1alpha1.ComputeContractSpec{Image: "debian", Resources: &v1alpha1.ComputeResources{CPU: quantity("8"), Memory: quantity("1Gi")}}
	for name, c := range map[string]struct {
		spec     v1alpha1.ComputeContractSpec
		offering *socialweb.MarketOffering
		want     string
		hopeless bool
	}{
		"no offering":   {spec, nil, "it has no offering", false},
		"no such image": {v1alpha1.ComputeContractSpec{Image: "plan9"}, &socialweb.MarketOffering{Images: debian}, `it has no image "plan9"; it offers debian, alpine`, true},
		"too large": {spec, &socialweb.MarketOffering{Images: debian, LargestGuest: &socialweb.MarketRfp_Size{CpuMillis: new(int64(2000))}},
			"its largest guest has cpu 2, but 8 was requested", true},
		"too expensive": {spec, &socialweb.MarketOffering{Images: debian, Price: &socialweb.MarketBid_Price{Amount: "1", Currency: "EUR", Per: "hour"}},
			"it costs 1 EUR/hour, but the limit is 0.05 EUR/hour (--max-price; standalone: request.maxPrice)", true},
		"unavailable": {spec, &socialweb.MarketOffering{Images: debian, Unavailable: new("full\u009b")}, `it cannot start guests now: "full\u009b"`, false},
		"ephemeral":   {spec, &socialweb.MarketOffering{Images: debian, Unavailable: new("full")}, `it cannot start guests now: full`, true},
		"no capacity": {spec, &socialweb.MarketOffering{Images: debian}, "it has not bid: it may be busy or out of capacity, or may not accept requests from " + us, false},
	} {
		s := newScenario(t, &c.spec, ann)
		if name == "ephemeral" {
			s.Contract.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(&v1alpha1.EphemeralInfra{}, v1alpha1.SchemeGroupVersion.WithKind("EphemeralInfra"))}
		}
		s.decide()
		s.Offerings = map[string]*socialweb.MarketOffering{ann: c.offering}
		s.Now = start.Add(bidWindow)
		s.decide()
		message := condition(s.Contract.Status.Conditions, v1alpha1.ConditionBidderFound).Message
		if want := "no acceptable bid was received. " + ann + ": " + c.want; message != want {
			t.Errorf("%s: %q, want %q", name, message, want)
		}
		if closed := s.Contract.Status.Attempt.ClosedAt != nil; closed != c.hopeless {
			t.Errorf("%s: attempt closed = %t, want %t", name, closed, c.hopeless)
		}
		s.Now = start.Add(defaultReady)
		s.decide()
		if s.decide(); s.Contract.Status.Phase != v1alpha1.ComputeFailed || !strings.Contains(s.Contract.Status.Message, c.want) {
			t.Errorf("%s: got %s with message %q after the timeout, want Failed with the cause", name, s.Contract.Status.Phase, s.Contract.Status.Message)
		}
	}
}

// If the installation allows all bidders, a bidder can win without being on any list of bidders.
func TestUnlistedBidderCanWin(t *testing.T) {
	s := newScenario(t, &v1alpha1.ComputeContractSpec{}, Anybody)
	s.decide()
	s.bid(eve, "", "")
	if s.decide(); s.Contract.Status.Winner != eve {
		t.Errorf("attempt = %+v, want eve to win", s.Contract.Status.Attempt)
	}
}

func TestLaterAttemptsKeepTheCauseOfAFailure(t *testing.T) {
	s := newScenario(t, &v1alpha1.ComputeContractSpec{}, ann, ben)
	s.decide()
	s.bid(ann, "", "")
	s.decide()
	a := s.Contract.Status.Attempt
	a.FailedBidders, a.ClosedBecause, a.ClosedAt = []string{ann}, ann+" did not create the guest: SandboxUnavailable", new(metav1.NewTime(start))
	s.Bids = nil
	s.decide()
	s.Now = start.Add(bidWindow)
	s.decide()
	want := ann + ": it failed an earlier attempt of this contract: it did not create the guest: SandboxUnavailable; " + ben
	if got := s.Contract.Status.Message; s.Contract.Status.Attempt.Number != 2 || !strings.Contains(got, want) {
		t.Errorf("attempt %d has the message %q, want attempt 2 with %q", s.Contract.Status.Attempt.Number, got, want)
	}
}
