package requester

import (
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A receipt that can't be used costs its bidder the contract, and the next one is asked.
func TestReceiptsThatAreNotTaken(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*story, *socialweb.MarketReceipt)
		want   string
	}{
		"at a private address": {func(_ *story, r *socialweb.MarketReceipt) { r.Endpoints[0].Address = "10.0.0.1" }, "ssh is at 10.0.0.1, which isn't a public address"},
		"at a mapped one":      {func(_ *story, r *socialweb.MarketReceipt) { r.Endpoints[0].Address = "::ffff:127.0.0.1" }, "which isn't a public address"},
		"of metadata":          {func(_ *story, r *socialweb.MarketReceipt) { r.Endpoints[0].Address = "169.254.169.254" }, "which isn't a public address"},
		"at a shared address":  {func(_ *story, r *socialweb.MarketReceipt) { r.Endpoints[0].Address = "100.64.0.1" }, "which isn't a public address"},
		"at no address":        {func(_ *story, r *socialweb.MarketReceipt) { r.Endpoints[0].Address = "a b" }, "neither an IP address nor a host name"},
		"with a bad key":       {func(_ *story, r *socialweb.MarketReceipt) { r.SshHostKeys[0] = "ssh-ed25519 x" }, "malformed host key"},
		"with two lines":       {func(_ *story, r *socialweb.MarketReceipt) { r.SshHostKeys[0] += "\n" + hostKey }, "malformed host key"},
		"with escapes":         {func(_ *story, r *socialweb.MarketReceipt) { r.State, r.Reason = market.ReceiptFailed, new("\x1b[2J\n") }, `: "\x1b[2J\n"`},
		"without ssh":          {func(_ *story, r *socialweb.MarketReceipt) { r.Endpoints = nil }, "its receipt has no endpoint ssh"},
		"without a port": {func(s *story, _ *socialweb.MarketReceipt) {
			s.Contract.Spec.Ports = []v1alpha1.ContractPort{{Name: "http", Port: 80}}
		}, "its receipt has no endpoint http"},
		"without a key":   {func(_ *story, r *socialweb.MarketReceipt) { r.SshHostKeys = nil }, "its receipt has no host key"},
		"that has failed": {func(_ *story, r *socialweb.MarketReceipt) { r.State, r.Reason = market.ReceiptFailed, new("no room") }, "did not create the guest: no room"},
	} {
		s := awarded(t)
		c.change(s, s.receipt(market.ReceiptHeld).Value)
		s.decide()
		a := s.Contract.Status.Attempt
		if a.ClosedAt == nil || !strings.Contains(a.ClosedBecause, c.want) || s.Contract.Status.Receipt != nil {
			t.Errorf("a receipt %s: %+v", name, a)
		}
		s.Bids = nil
		if s.decide(); s.Contract.Status.Attempt.Number != 2 || s.Contract.Status.Attempt.FailedBidders[0] != ann {
			t.Errorf("a receipt %s: nobody else is asked: %+v", name, s.Contract.Status.Attempt)
		}
	}
}

// What is about something else is waited out: the bidder may still write the right one.
func TestReceiptOfSomethingElse(t *testing.T) {
	s := awarded(t)
	s.receipt(market.ReceiptFailed).Value.Bid.Cid = "other"
	if n := s.decide(); n.Status != nil {
		t.Errorf("%+v", n.Status)
	}
	s.Now = start.Add(defaultReady)
	if s.decide(); s.Contract.Status.Attempt.ClosedAt == nil {
		t.Error("it is waited for ever")
	}
}

func TestPrivateAddressesWhereTheyAreAllowed(t *testing.T) {
	s := awarded(t)
	s.AllowPrivate = true
	s.receipt(market.ReceiptHeld).Value.Endpoints[0].Address = "127.0.0.1"
	if s.decide(); s.Contract.Status.Endpoint != "127.0.0.1:22" {
		t.Errorf("%+v", s.Contract.Status)
	}
}

// How a guest ends is how its contract does, once nothing runs any more.
func TestHeldEnds(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*story)
		phase  v1alpha1.ComputeContractPhase
		want   string
	}{
		"its receipt is gone":         {func(s *story) { s.Receipt = nil }, v1alpha1.ComputeHeld, ""},
		"the bidder is silent":        {func(s *story) { s.Receipt, s.ReceiptRead = nil, false }, v1alpha1.ComputeHeld, ""},
		"a copied receipt says ended": {func(s *story) { s.receipt(market.ReceiptEnded).Value.Rfp.Cid = "other" }, v1alpha1.ComputeHeld, ""},
		"power-off":                   {func(s *story) { s.receipt(market.ReceiptEnded) }, v1alpha1.ComputeReleased, "the guest powered itself off"},
		"power-off after a failure": {func(s *story) {
			s.receipt(market.ReceiptEnded).Value.ExitCode = new(int64(3))
		}, v1alpha1.ComputeFailed, "exit code 3"},
		"the bidder ends it": {func(s *story) { s.receipt(market.ReceiptFailed).Value.Reason = new("disk lost") }, v1alpha1.ComputeFailed, "the bidder has ended the guest: disk lost"},
		"it is released":     {func(s *story) { s.Contract.Spec.Release = true; s.receipt(market.ReceiptReleased) }, v1alpha1.ComputeReleased, "released by its requester"},
	} {
		s := held(t)
		c.change(s)
		s.decide()
		if s.decide(); s.Contract.Status.Phase != c.phase || !strings.Contains(s.Contract.Status.Message, c.want) {
			t.Errorf("%s: %s: %s", name, s.Contract.Status.Phase, s.Contract.Status.Message)
		}
	}
}

// While the bidder of a guest can't be read, its receipt may say that the guest has ended.
func TestHeldWhileTheBidderIsAway(t *testing.T) {
	s := held(t)
	if n := s.decide(); !n.RequeueAt.Equal(start.Add(resyncInterval)) {
		t.Errorf("at rest it is looked at again at %s", n.RequeueAt)
	}
	s.Receipt, s.ReceiptRead = nil, false
	if n := s.decide(); !n.RequeueAt.Equal(start.Add(heldOutageInterval)) {
		t.Errorf("while the bidder is away, at %s", n.RequeueAt)
	}
}

// A bidder that doesn't confirm the end is waited for, but not for ever.
func TestUnconfirmedEnd(t *testing.T) {
	s := held(t)
	s.Contract.Spec.Release = true
	s.decide()
	if n := s.decide(); n.Status != nil || s.Contract.Status.Phase != v1alpha1.ComputeReleasing {
		t.Errorf("it isn't waited: %+v", n.Status)
	}
	s.Now = start.Add(releaseWait)
	if s.decide(); s.Contract.Status.Phase != v1alpha1.ComputeReleased || !strings.Contains(s.Contract.Status.Message, "has not confirmed within 10m0s") {
		t.Errorf("%s: %s", s.Contract.Status.Phase, s.Contract.Status.Message)
	}
}

// A guest that waits for a Secret says for which, and goes on once that is there.
func TestMissingSecret(t *testing.T) {
	s := awarded(t)
	s.receipt(market.ReceiptHeld)
	s.decide()
	s.GuestErr = fmt.Errorf("%w: there is no Secret infra-system/tls", ErrNoSecret)
	s.decide()
	c := condition(s.Contract.Status.Conditions, v1alpha1.ConditionConfigured)
	if c == nil || c.Reason != v1alpha1.ReasonSecretMissing || !strings.Contains(c.Message, "infra-system/tls") {
		t.Fatalf("nobody is told what is missing: %+v", c)
	}
	if n := s.decide(); n.Status != nil || !n.SyncGuest {
		t.Errorf("the guest isn't asked again, or the same is written again: %+v", n)
	}
	s.GuestErr, s.Guest = nil, &guest.Status{Phase: guest.Done}
	s.decide()
	if c = condition(s.Contract.Status.Conditions, v1alpha1.ConditionConfigured); c.Status != metav1.ConditionTrue || s.Contract.Status.Phase != v1alpha1.ComputeHeld {
		t.Errorf("%s, and %+v", s.Contract.Status.Phase, c)
	}
}

// The name of a missing Secret stays out of the message and the award, which are public.
func TestNameOfAMissingSecretStaysPrivate(t *testing.T) {
	s := awarded(t)
	s.receipt(market.ReceiptHeld)
	s.decide()
	s.Now = s.Now.Add(defaultReady)
	s.GuestErr = fmt.Errorf("%w: there is no Secret infra-system/tls", ErrNoSecret)
	s.decide()
	c := s.Contract.Status
	if c.Attempt.ClosedAt != nil || strings.Contains(c.Message+c.Attempt.ClosedBecause, "tls") {
		t.Errorf("closed because %q, message %q", c.Attempt.ClosedBecause, c.Message)
	}
}

// An edited receipt is a condition and gets nothing; so is a notice, which may be taken back.
func TestReceiptThatChanges(t *testing.T) {
	s := held(t)
	s.receipt(market.ReceiptHeld).Value.Endpoints[0].Address = "other.ann.test"
	s.decide()
	if c := condition(s.Contract.Status.Conditions, v1alpha1.ConditionReceiptCurrent); c == nil || c.Reason != v1alpha1.ReasonReceiptChanged || s.Contract.Status.Endpoint != "guest.ann.test:22" {
		t.Errorf("%+v", s.Contract.Status)
	}
	s.receipt(market.ReceiptHeld).Value.EndsAt = new("2027-01-01T00:00:00Z")
	s.decide()
	if c := condition(s.Contract.Status.Conditions, v1alpha1.ConditionEnding); c == nil || !strings.Contains(c.Message, "2027-01-01T00:00:00Z") {
		t.Errorf("%+v", s.Contract.Status.Conditions)
	}
	s.receipt(market.ReceiptHeld)
	if s.decide(); condition(s.Contract.Status.Conditions, v1alpha1.ConditionEnding) != nil {
		t.Error("a notice that was taken back is shown")
	}
}

// A notice ends with its contract.
func TestNoticeEnds(t *testing.T) {
	s := held(t)
	s.receipt(market.ReceiptHeld).Value.EndsAt = new("2027-01-01T00:00:00Z")
	s.decide()
	s.receipt(market.ReceiptFailed)
	s.decide()
	s.decide()
	if c := &s.Contract.Status; !c.Phase.Finished() || condition(c.Conditions, v1alpha1.ConditionEnding) != nil {
		t.Errorf("%+v", c)
	}
}

// An outage of the requester's own PDS is nobody's fault: whoever couldn't know of a request
// or an award gets the time for it.
func TestLateRecords(t *testing.T) {
	s := newStory(t, &v1alpha1.ComputeContractSpec{}, ann)
	s.decide()
	s.Now, s.Late = start.Add(time.Hour), true
	s.decide()
	if s.decide(); s.Contract.Status.Attempt.Number != 2 || len(s.Contract.Status.Attempt.FailedBidders) > 0 {
		t.Errorf("%+v", s.Contract.Status.Attempt)
	}
	s = awarded(t)
	s.Now, s.Late = start.Add(time.Hour), true
	s.decide()
	s.Late = false
	if n := s.decide(); n.Status != nil || !n.RequeueAt.After(s.Now) {
		t.Errorf("the bidder has failed: %+v", n.Status)
	}
}

// The user data is followed until it has ended, and then nobody asks any more.
func TestUserData(t *testing.T) {
	s := awarded(t)
	s.receipt(market.ReceiptHeld)
	if s.decide(); !s.decide().SyncGuest {
		t.Fatal("the guest isn't asked")
	}
	s.Guest = &guest.Status{Phase: "Running"}
	s.decide()
	if c := condition(s.Contract.Status.Conditions, v1alpha1.ConditionConfigured); c == nil || c.Reason != v1alpha1.ReasonUserDataRuns {
		t.Errorf("%+v", c)
	}
	if s.Guest = nil; !s.decide().SyncGuest {
		t.Error("nobody asks how far it is")
	}
	s.Guest = &guest.Status{Phase: guest.Failed, Message: "runcmd", ExitCode: new(2), Unsupported: []string{"swap"}}
	s.decide()
	if c := condition(s.Contract.Status.Conditions, v1alpha1.ConditionConfigured); c == nil || c.Reason != v1alpha1.ReasonUserDataFailed || *s.Contract.Status.ExitCode != 2 ||
		c.Message != "runcmd; the guest ignored unsupported user data: swap" {
		t.Errorf("%+v", s.Contract.Status)
	}
	s.Guest = nil
	if n := s.decide(); n.SyncGuest || n.Status != nil || n.RequeueAt.Before(s.Now.Add(time.Hour)) {
		t.Errorf("a guest at rest is asked: %+v", n)
	}
}
