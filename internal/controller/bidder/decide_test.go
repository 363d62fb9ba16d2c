package bidder

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// actionOf returns a short description of a decision's action.
func actionOf(n Decision) string {
	switch {
	case n.ReadRequester:
		return "listen"
	case n.Bid != nil:
		return "bid"
	case n.Receipt != nil && n.Receipt.Reason != nil:
		return n.Receipt.State + ": " + *n.Receipt.Reason
	case n.Receipt != nil:
		return n.Receipt.State
	case n.Withdraw:
		return "withdraw"
	case n.Create != nil:
		return "create"
	case n.Delete:
		return "delete"
	case n.Retry:
		return "retry"
	}
	return "nothing"
}

type decisionCase struct {
	name string
	s    *Observed
	want string
}

func checkDecisions(t *testing.T, all []decisionCase) {
	t.Helper()
	for _, c := range all {
		if got := actionOf(Decide(c.s)); got != c.want {
			t.Errorf("%s: action = %s, want %s", c.name, got, c.want)
		}
	}
}

func (s *Observed) with(change func(*Observed)) *Observed {
	change(s)
	return s
}

func TestBidding(t *testing.T) {
	old := func(s *Observed) { s.Remote, s.Now = &RequesterState{Err: errUnavailable}, start.Add(3*24*time.Hour) }
	checkDecisions(t, []decisionCase{
		{"a request", request(), "bid"},
		{"the requester is not admitted", request().with(func(s *Observed) { s.Requester = bob }), "nothing"},
		{"no capacity", request().with(func(s *Observed) { s.Remote.Full = "full" }), "nothing"},
		{"the request has not been read", request().with(func(s *Observed) { s.Remote = nil }), "listen"},
		{"the request is unreadable", request().with(func(s *Observed) { s.Remote = &RequesterState{Err: errUnavailable} }), "retry"},
		{"the request was deleted", request().with(func(s *Observed) { s.Remote = &RequesterState{} }), "nothing"},
		{"a bid exists", request().withBid(t), "nothing"},
		{"the capacity ran out after the bid", request().withBid(t).with(func(s *Observed) { s.Remote.Full = "full" }), "withdraw"},
		{"the request changed after the bid", request().withBid(t).with(func(s *Observed) { s.Remote.RFP.Ref.Cid = "other" }), "bid"},
		{"the request was deleted after the bid", request().withBid(t).with(func(s *Observed) { s.Remote = &RequesterState{} }), "withdraw"},
		{"the requester is unreachable for days after the bid", request().withBid(t).with(old), "withdraw"},
		{"closed without an award", request().withBid(t).award(nil).with(release), "withdraw"},
		{"awarded to somebody else", request().withBid(t).award(&market.Ref{Uri: "other"}), "withdraw"},
	})
}

func release(s *Observed) { s.Remote.Award.Value.Release = &socialweb.MarketAward_Release{} }

func TestClaiming(t *testing.T) {
	awarded := func() *Observed {
		s := request().withBid(t)
		return s.award(&s.Bid.Ref)
	}
	claim := func() *Observed { return awarded().withReceipt(t) }
	ending := func(s *Observed) { s.Offer.DeletionTimestamp = new(metav1.NewTime(start)) }
	checkDecisions(t, []decisionCase{
		{"our bid is awarded", awarded(), "claimed"},
		{"no capacity is left", awarded().with(func(s *Observed) { s.Remote.Full = "no room" }), "failed: no room"},
		{"the request has changed", awarded().with(func(s *Observed) { s.Remote.RFP.Ref.Cid = "other" }), "failed: the request has changed since the bid"},
		{"the offer is being withdrawn", awarded().with(ending), "failed: the offer is being withdrawn"},
		{"the requester is no longer admitted", awarded().with(func(s *Observed) { s.Offer.Spec.Requesters = nil }), "failed: the offer no longer admits the requester"},
		{"the vouches have not been read", awarded().with(func(s *Observed) { s.Offer.Spec.Requesters = []string{market.Vouched} }), "retry"},
		{"the claim is published", claim(), "create"},
		{"the claim is published, and the requester has not been read again", claim().with(func(s *Observed) { s.Remote = nil }), "listen"},
		{"the claim of another installation", claim().with(func(s *Observed) { s.Receipt.Value.Claimant = "other" }), "nothing"},
		{"released before the guest was created", claim().with(release), "released"},
		{"the requester is unreachable", claim().with(func(s *Observed) { s.Remote = &RequesterState{Err: errUnavailable} }), "retry"},
		{"the requester is unreachable for days", claim().with(func(s *Observed) { s.Remote, s.Now = &RequesterState{Err: errUnavailable}, start.Add(3*24*time.Hour) }), "failed: the award can't be read"},
		{"the award no longer refers to the bid", claim().with(func(s *Observed) { s.Remote.Award.Value.Bid = nil }), "failed: the award, the request or the offer has changed"},
		{"the offer is deleted before the guest is created", claim().with(ending), "failed: the offer is being withdrawn"},
	})
}

func TestGuests(t *testing.T) {
	status := func(change func(*v1alpha1.ManagedDeploymentStatus)) func(*Observed) {
		return func(s *Observed) { change(&s.Deployment.Status) }
	}
	deleting := func(s *Observed) { s.Deployment.DeletionTimestamp = new(metav1.NewTime(start)) }
	checkDecisions(t, []decisionCase{
		{"the guest runs, and the receipt is current", runningGuest(t), "nothing"},
		{"the offer has changed its provider", runningGuest(t).with(func(s *Observed) {
			s.Offer.Spec.Provider, s.Offer.Spec.Images = "kubernetes", []v1alpha1.OfferedImage{{Name: "other"}}
		}), "nothing"},
		{"it is released", runningGuest(t).with(release), "delete"},
		{"it is being deleted", runningGuest(t).with(release).with(deleting), "nothing"},
		{"it was released and is gone", runningGuest(t).with(release).with(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "released"},
		{"the guest was deleted without a release", runningGuest(t).with(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "failed: the guest is lost"},
		{"it was started again elsewhere", runningGuest(t).with(status(func(d *v1alpha1.ManagedDeploymentStatus) { d.Guests[0].Endpoints[0].Port = 23 })), "held"},
		{"it is being started again", runningGuest(t).with(status(func(d *v1alpha1.ManagedDeploymentStatus) { d.Guests[0].Phase = v1alpha1.GuestLost })), "nothing"},
		{"it has powered itself off", runningGuest(t).with(status(func(d *v1alpha1.ManagedDeploymentStatus) {
			d.Guests[0].Phase, d.Guests[0].Reason = v1alpha1.GuestEnded, "PoweredOff"
		})), "ended: PoweredOff"},
		// A broken guest may still be running. The receipt therefore reports the failure only after
		// the guest is deleted.
		{"it is broken", runningGuest(t).with(status(broken)), "held: the guest can't be run: DiskLost"},
		{"it is broken, and the receipt reports it", runningGuest(t).with(status(broken)).withReceipt(t), "delete"},
		{"it was broken, and is gone", runningGuest(t).with(status(broken)).withReceipt(t).with(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "failed: the guest can't be run: DiskLost"},
		{"our receipt is lost", runningGuest(t).with(func(s *Observed) { s.Receipt, s.Bid = nil, nil }), "claimed"},
		{"our claim is lost, and another installation has claimed", runningGuest(t).with(func(s *Observed) { s.Receipt.Value.Claimant, s.Receipt.Value.SshHostKeys = "other", []string{"x"} }), "nothing"},
		{"another installation has claimed, and the guest is released", runningGuest(t).with(func(s *Observed) { s.Receipt.Value.Claimant, s.Receipt.Value.SshHostKeys = "other", []string{"x"} }).with(release), "delete"},
	})
}

// A drained offer accepts no new requests, and deletes its guests at the announced time.
func TestDrain(t *testing.T) {
	at := start.Add(48 * time.Hour)
	drained := func(s *Observed) { s.Offer.Spec.Drain = &v1alpha1.Drain{At: metav1.NewTime(at), Reason: "new disks"} }
	notified := func() *Observed { return runningGuest(t).with(drained).withReceipt(t) }
	over := func(s *Observed) { s.Now = at }
	awarded := func() *Observed {
		s := request().withBid(t)
		return s.award(&s.Bid.Ref)
	}
	checkDecisions(t, []decisionCase{
		{"a request", request().with(drained), "nothing"},
		{"our bid", request().withBid(t).with(drained), "withdraw"},
		{"our bid is awarded", awarded().with(drained), "failed: the offer is being withdrawn"},
		{"the claim is published", awarded().withReceipt(t).with(drained), "failed: the offer is being withdrawn"},
		{"a guest", runningGuest(t).with(drained), "held: new disks"},
		{"a guest whose requester was notified", notified(), "nothing"},
		{"the time has come", notified().with(over), "delete"},
		{"the guest is gone", notified().with(over).with(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "failed: new disks"},
		{"a restore brings back a cancelled drain", runningGuest(t).with(drained).with(func(s *Observed) { s.Now = at.Add(time.Hour) }), "nothing"},
		{"an announced drain is carried out late", notified().with(func(s *Observed) { s.Now = at.Add(time.Hour) }), "delete"},
		{"the drain is canceled", notified().with(func(s *Observed) { s.Offer.Spec.Drain = nil }), "held"},
	})
	s := notified()
	if n := Decide(s); !n.RequeueAt.Equal(at) || *s.Receipt.Value.EndsAt != "2026-12-03T00:00:00Z" {
		t.Errorf("requeued at %s with endsAt %s, want the drain time for both", n.RequeueAt, *s.Receipt.Value.EndsAt)
	}
}

func broken(d *v1alpha1.ManagedDeploymentStatus) {
	d.Phase, d.DiagnosticCode = v1alpha1.DeploymentFailed, "DiskLost"
}

// If a requester's heartbeat is missing, the bidder does not delete the guest at once. The bidder
// must first publish a notice. It must also see the heartbeat stay missing for a day.
func TestMissingHeartbeatDeletesAGuestOnlyAfterNotice(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*Observed)
		why     string
		timeout time.Duration
	}{
		"unreadable repository": {func(s *Observed) { s.Remote = &RequesterState{Err: errUnavailable} }, "the requester's repository is unreachable", 30 * 24 * time.Hour},
		"empty repository":      {func(s *Observed) { s.Remote = &RequesterState{} }, "the requester has no award for the guest", 30 * 24 * time.Hour},
		"no heartbeat":          {func(s *Observed) { s.Remote.Heartbeat = nil }, "the requester has no heartbeat", 30 * 24 * time.Hour},
		"stale heartbeat": {func(s *Observed) { s.Remote.Heartbeat.Value.RefreshedAt = "2026-11-20T00:00:00Z" },
			"the requester has sent no heartbeat since 2026-11-20T00:00:00Z", 8 * 24 * time.Hour},
		"stale heartbeat while the directory is down": {func(s *Observed) {
			s.Remote.Heartbeat.Value.RefreshedAt, s.Remote.MayHaveMoved = "2026-11-20T00:00:00Z", true
		}, "the requester's repository is unreachable", 30 * 24 * time.Hour},
		"heartbeat in the future": {func(s *Observed) { s.Remote.Heartbeat.Value.RefreshedAt = "2036-11-20T00:00:00Z" },
			"the requester has sent no heartbeat since 2036-11-20T00:00:00Z", 8 * 24 * time.Hour},
	} {
		s := runningGuest(t).with(c.change)
		if n := Decide(s); actionOf(n) != "nothing" {
			t.Errorf("%s: action for a new guest = %s, want nothing", name, actionOf(n))
		}
		s.Now = start.Add(livenessGrace)
		end := s.Now.Add(c.timeout)
		if n := Decide(s); actionOf(n) != "held: "+c.why || *n.Receipt.EndsAt != end.Format(time.RFC3339) {
			t.Errorf("%s: action = %s with receipt %v, want a notice with a deadline", name, actionOf(n), n.Receipt)
			continue
		}
		s.withReceipt(t)
		s.Now, s.Remote.Since = end.Add(-time.Second), start
		again := noticeInterval
		if s.Remote.Err != nil { // The unreadable award may contain a release.
			again = maxOutageBackoff
		}
		if n := Decide(s); actionOf(n) != "nothing" || !n.RequeueAt.Equal(s.Now.Add(again)) {
			t.Errorf("%s: before the deadline: action = %s, requeued at %s, want nothing and a requeue", name, actionOf(n), n.RequeueAt)
		}
		s.Now, s.Remote.Since = end, end.Add(-time.Hour)
		if n := Decide(s); actionOf(n) != "nothing" {
			t.Errorf("%s: action after an hour of observation = %s, want nothing", name, actionOf(n))
		}
		s.Remote.Since = end.Add(-24 * time.Hour)
		if n := Decide(s); actionOf(n) != "delete" {
			t.Errorf("%s: action after a day of observation = %s, want delete", name, actionOf(n))
		}
		recovered := *s
		recovered.Remote = runningGuest(t).Remote
		recovered.Remote.Heartbeat.Value.RefreshedAt = recovered.stamp()
		if n := Decide(&recovered); actionOf(n) != "held" || n.Receipt.EndsAt != nil {
			t.Errorf("%s: action after a new heartbeat = %s, want held without a deadline", name, actionOf(n))
		}
		s.Deployment, s.Deleted = nil, true
		if n := Decide(s); actionOf(n) != "failed: "+c.why {
			t.Errorf("%s: action after the deletion = %s, want failed", name, actionOf(n))
		}
	}
}
