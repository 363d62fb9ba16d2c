package bidder

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// did names what is next.
func did(n Decision) string {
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

type wanted struct {
	name string
	s    *Observed
	want string
}

func check(t *testing.T, all []wanted) {
	t.Helper()
	for _, c := range all {
		if got := did(Decide(c.s)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func (s *Observed) but(change func(*Observed)) *Observed {
	change(s)
	return s
}

func TestBidding(t *testing.T) {
	old := func(s *Observed) { s.Remote, s.Now = &RequesterState{Err: errAway}, start.Add(3*24*time.Hour) }
	check(t, []wanted{
		{"a request", request(), "bid"},
		{"of somebody who isn't admitted", request().but(func(s *Observed) { s.Requester = bob }), "nothing"},
		{"without room", request().but(func(s *Observed) { s.Remote.Full = "full" }), "nothing"},
		{"that isn't read yet", request().but(func(s *Observed) { s.Remote = nil }), "listen"},
		{"that can't be read", request().but(func(s *Observed) { s.Remote = &RequesterState{Err: errAway} }), "retry"},
		{"that is gone", request().but(func(s *Observed) { s.Remote = &RequesterState{} }), "nothing"},
		{"with our bid", request().withBid(t), "nothing"},
		{"with our bid, and room no more", request().withBid(t).but(func(s *Observed) { s.Remote.Full = "full" }), "withdraw"},
		{"that has changed since our bid", request().withBid(t).but(func(s *Observed) { s.Remote.RFP.Ref.Cid = "other" }), "bid"},
		{"that is gone, with our bid", request().withBid(t).but(func(s *Observed) { s.Remote = &RequesterState{} }), "withdraw"},
		{"nobody answers for our bid", request().withBid(t).but(old), "withdraw"},
		{"closed without an award", request().withBid(t).award(nil).but(release), "withdraw"},
		{"awarded to somebody else", request().withBid(t).award(&market.Ref{Uri: "other"}), "withdraw"},
	})
}

func release(s *Observed) { s.Remote.Award.Value.Release = &socialweb.MarketAward_Release{} }

func TestClaiming(t *testing.T) {
	awarded := func() *Observed {
		s := request().withBid(t)
		return s.award(&s.Bid.Ref)
	}
	claim := func() *Observed { return awarded().stand(t) }
	ending := func(s *Observed) { s.Offer.DeletionTimestamp = new(metav1.NewTime(start)) }
	check(t, []wanted{
		{"our bid is awarded", awarded(), "claimed"},
		{"there is no room any more", awarded().but(func(s *Observed) { s.Remote.Full = "no room" }), "failed: no room"},
		{"the request has changed", awarded().but(func(s *Observed) { s.Remote.RFP.Ref.Cid = "other" }), "failed: the request has changed since the bid"},
		{"the offer is being withdrawn", awarded().but(ending), "failed: the offer is being withdrawn"},
		{"the requester is no longer admitted", awarded().but(func(s *Observed) { s.Offer.Spec.Requesters = nil }), "failed: the offer no longer admits the requester"},
		{"the vouches have not been read", awarded().but(func(s *Observed) { s.Offer.Spec.Requesters = []string{market.Vouched} }), "retry"},
		{"the claim stands", claim(), "create"},
		{"the claim stands, and nobody was asked again", claim().but(func(s *Observed) { s.Remote = nil }), "listen"},
		{"the claim of another installation", claim().but(func(s *Observed) { s.Receipt.Value.Claimant = "other" }), "nothing"},
		{"released before the guest was made", claim().but(release), "released"},
		{"the requester is away", claim().but(func(s *Observed) { s.Remote = &RequesterState{Err: errAway} }), "retry"},
		{"the requester is away for good", claim().but(func(s *Observed) { s.Remote, s.Now = &RequesterState{Err: errAway}, start.Add(3*24*time.Hour) }), "failed: the award can't be read"},
		{"the award is another's", claim().but(func(s *Observed) { s.Remote.Award.Value.Bid = nil }), "failed: the award, the request or the offer has changed"},
		{"the offer ends before the guest is made", claim().but(ending), "failed: the offer is being withdrawn"},
	})
}

func TestGuests(t *testing.T) {
	status := func(change func(*v1alpha1.ManagedDeploymentStatus)) func(*Observed) {
		return func(s *Observed) { change(&s.Deployment.Status) }
	}
	deleting := func(s *Observed) { s.Deployment.DeletionTimestamp = new(metav1.NewTime(start)) }
	check(t, []wanted{
		{"it runs, and the receipt says so", runs(t), "nothing"},
		{"the offer is another provider's now", runs(t).but(func(s *Observed) {
			s.Offer.Spec.Provider, s.Offer.Spec.Images = "kubernetes", []v1alpha1.OfferedImage{{Name: "other"}}
		}), "nothing"},
		{"it is released", runs(t).but(release), "delete"},
		{"it is being deleted", runs(t).but(release).but(deleting), "nothing"},
		{"it was released and is gone", runs(t).but(release).but(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "released"},
		{"it is gone, and nobody has asked for that", runs(t).but(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "failed: the guest is lost"},
		{"it was started again elsewhere", runs(t).but(status(func(d *v1alpha1.ManagedDeploymentStatus) { d.Guests[0].Endpoints[0].Port = 23 })), "held"},
		{"it is being started again", runs(t).but(status(func(d *v1alpha1.ManagedDeploymentStatus) { d.Guests[0].Phase = v1alpha1.GuestLost })), "nothing"},
		{"it has powered itself off", runs(t).but(status(func(d *v1alpha1.ManagedDeploymentStatus) {
			d.Guests[0].Phase, d.Guests[0].Reason = v1alpha1.GuestEnded, "PoweredOff"
		})), "ended: PoweredOff"},
		// What may run still isn't said to have failed before it is gone.
		{"it is broken", runs(t).but(status(broken)), "held: the guest can't be run: DiskLost"},
		{"it is broken, and the receipt says so", runs(t).but(status(broken)).stand(t), "delete"},
		{"it was broken, and is gone", runs(t).but(status(broken)).stand(t).but(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "failed: the guest can't be run: DiskLost"},
		{"our receipt is lost", runs(t).but(func(s *Observed) { s.Receipt, s.Bid = nil, nil }), "claimed"},
		{"our claim is lost, and another has made one", runs(t).but(func(s *Observed) { s.Receipt.Value.Claimant, s.Receipt.Value.SshHostKeys = "other", []string{"x"} }), "nothing"},
		{"the same, and it is released", runs(t).but(func(s *Observed) { s.Receipt.Value.Claimant, s.Receipt.Value.SshHostKeys = "other", []string{"x"} }).but(release), "delete"},
	})
}

// A drained offer takes nobody, and ends its guests when it has said that it would.
func TestDrain(t *testing.T) {
	at := start.Add(48 * time.Hour)
	drained := func(s *Observed) { s.Offer.Spec.Drain = &v1alpha1.Drain{At: metav1.NewTime(at), Reason: "new disks"} }
	told := func() *Observed { return runs(t).but(drained).stand(t) }
	over := func(s *Observed) { s.Now = at }
	awarded := func() *Observed {
		s := request().withBid(t)
		return s.award(&s.Bid.Ref)
	}
	check(t, []wanted{
		{"a request", request().but(drained), "nothing"},
		{"our bid", request().withBid(t).but(drained), "withdraw"},
		{"our bid is awarded", awarded().but(drained), "failed: the offer is being withdrawn"},
		{"the claim stands", awarded().stand(t).but(drained), "failed: the offer is being withdrawn"},
		{"a guest", runs(t).but(drained), "held: new disks"},
		{"a guest whose requester was told", told(), "nothing"},
		{"the time has come", told().but(over), "delete"},
		{"the guest is gone", told().but(over).but(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "failed: new disks"},
		{"a restore brings back a cancelled drain", runs(t).but(drained).but(func(s *Observed) { s.Now = at.Add(time.Hour) }), "nothing"},
		{"an announced drain is carried out late", told().but(func(s *Observed) { s.Now = at.Add(time.Hour) }), "delete"},
		{"it is called off", told().but(func(s *Observed) { s.Offer.Spec.Drain = nil }), "held"},
	})
	s := told()
	if n := Decide(s); !n.RequeueAt.Equal(at) || *s.Receipt.Value.EndsAt != "2026-12-03T00:00:00Z" {
		t.Errorf("it looks again at %s, and the receipt says %s", n.RequeueAt, *s.Receipt.Value.EndsAt)
	}
}

func broken(d *v1alpha1.ManagedDeploymentStatus) {
	d.Phase, d.DiagnosticCode = v1alpha1.DeploymentFailed, "DiskLost"
}

// Silence ends a guest only after it was announced, and was listened to for a day.
func TestMissingHeartbeatDeletesAGuestOnlyAfterNotice(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*Observed)
		why      string
		patience time.Duration
	}{
		"it can't be read": {func(s *Observed) { s.Remote = &RequesterState{Err: errAway} }, "the requester's repository is unreachable", 30 * 24 * time.Hour},
		"it is empty":      {func(s *Observed) { s.Remote = &RequesterState{} }, "the requester has no award for the guest", 30 * 24 * time.Hour},
		"no sign of life":  {func(s *Observed) { s.Remote.Heartbeat = nil }, "the requester has no heartbeat", 30 * 24 * time.Hour},
		"an old sign": {func(s *Observed) { s.Remote.Heartbeat.Value.RefreshedAt = "2026-11-20T00:00:00Z" },
			"the requester has sent no heartbeat since 2026-11-20T00:00:00Z", 8 * 24 * time.Hour},
		"a sign of the future": {func(s *Observed) { s.Remote.Heartbeat.Value.RefreshedAt = "2036-11-20T00:00:00Z" },
			"the requester has sent no heartbeat since 2036-11-20T00:00:00Z", 8 * 24 * time.Hour},
	} {
		s := runs(t).but(c.change)
		if n := Decide(s); did(n) != "nothing" {
			t.Errorf("%s: of a guest that was made just now: %s", name, did(n))
		}
		s.Now = start.Add(livenessGrace)
		end := s.Now.Add(c.patience)
		if n := Decide(s); did(n) != "held: "+c.why || *n.Receipt.EndsAt != end.Format(time.RFC3339) {
			t.Errorf("%s: %s until %v", name, did(n), n.Receipt)
			continue
		}
		s.stand(t)
		s.Now, s.Remote.Since = end.Add(-time.Second), start
		again := noticeInterval
		if s.Remote.Err != nil { // it may have given the guest back
			again = maxOutageBackoff
		}
		if n := Decide(s); did(n) != "nothing" || !n.RequeueAt.Equal(s.Now.Add(again)) {
			t.Errorf("%s: before its time: %s, again at %s", name, did(n), n.RequeueAt)
		}
		s.Now, s.Remote.Since = end, end.Add(-time.Hour)
		if n := Decide(s); did(n) != "nothing" {
			t.Errorf("%s: listened to for an hour: %s", name, did(n))
		}
		s.Remote.Since = end.Add(-24 * time.Hour)
		if n := Decide(s); did(n) != "delete" {
			t.Errorf("%s: in the end: %s", name, did(n))
		}
		heard := *s
		heard.Remote = runs(t).Remote
		heard.Remote.Heartbeat.Value.RefreshedAt = heard.stamp()
		if n := Decide(&heard); did(n) != "held" || n.Receipt.EndsAt != nil {
			t.Errorf("%s: it is heard again: %s", name, did(n))
		}
		s.Deployment, s.Deleted = nil, true
		if n := Decide(s); did(n) != "failed: "+c.why {
			t.Errorf("%s: once it is gone: %s", name, did(n))
		}
	}
}
