package bidder

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

func afterHours(n int) time.Time { return start.Add(time.Duration(n) * time.Hour) }

func evictAt(hours int) func(*Observed) {
	return func(s *Observed) {
		s.Deployment.Spec.Eviction = &v1alpha1.Eviction{At: metav1.NewTime(afterHours(hours)), Reason: "abuse"}
	}
}

func drainAt(hours int) func(*Observed) {
	return func(s *Observed) {
		s.Offer.Spec.Drain = &v1alpha1.Drain{At: metav1.NewTime(afterHours(hours)), Reason: "new disks"}
	}
}

func nowAt(hours int) func(*Observed) { return func(s *Observed) { s.Now = afterHours(hours) } }

func cancelEviction(s *Observed) { s.Deployment.Spec.Eviction = nil }

func TestEviction(t *testing.T) {
	notified := func() *Observed { return runningGuest(t).with(evictAt(2)).withReceipt(t) }
	starting := func() *Observed {
		return runningGuest(t).with(evictAt(0)).with(func(s *Observed) {
			s.Receipt.Value.State, s.Deployment.Status = market.ReceiptClaimed, v1alpha1.ManagedDeploymentStatus{}
		})
	}
	checkDecisions(t, []decisionCase{
		{"it is scheduled", runningGuest(t).with(evictAt(2)), "held: abuse"},
		{"it has no reason", runningGuest(t).with(evictAt(2)).with(func(s *Observed) { s.Deployment.Spec.Eviction.Reason = "" }), "held: the host is evicting the guest"},
		{"it is announced, and the heartbeat is fresh", notified().with(nowAt(1)), "nothing"},
		{"it is canceled", notified().with(cancelEviction), "held"},
		{"it is due", notified().with(nowAt(2)), "delete"},
		{"it is due, and was not announced yet", runningGuest(t).with(evictAt(0)), "held: abuse"},
		{"it was announced, and the host slept", notified().with(nowAt(30)), "delete"},
		{"it was never announced, and the host slept", runningGuest(t).with(evictAt(2)).with(nowAt(30)), "nothing"},
		{"the guest is gone", notified().with(nowAt(2)).with(func(s *Observed) { s.Deployment, s.Deleted = nil, true }), "failed: abuse"},
		{"the guest has not started", starting(), "claimed: abuse"},
		{"the guest has not started, and it is announced", starting().withReceipt(t), "failed: abuse"},
		{"the guest has not started, and the receipt is final", starting().withReceipt(t).withReceipt(t), "delete"},
	})
	require.Equal(t, afterHours(2), Decide(notified()).RequeueAt)
}

func TestEarliestNoticeWins(t *testing.T) {
	type changes = []func(*Observed)
	const absent = "the requester has no heartbeat"
	noHeartbeat := func(s *Observed) { s.Now, s.Remote.Heartbeat = afterHours(1), nil } // The notice ends at hour 721.
	heartbeat := func(s *Observed) { s.Remote = runningGuest(t).Remote }
	providerAt := func(hours int) func(*Observed) {
		return func(s *Observed) {
			g := &s.Deployment.Status.Guests[0]
			g.EndsAt, g.Reason = new(metav1.NewTime(afterHours(hours))), "Preempted"
		}
	}
	for name, c := range map[string]struct {
		changes changes
		hours   int
		reason  string
	}{
		"eviction before drain":     {changes{drainAt(9), evictAt(5)}, 5, "abuse"},
		"drain before eviction":     {changes{drainAt(3), evictAt(5)}, 3, "new disks"},
		"eviction canceled":         {changes{drainAt(9), evictAt(5), cancelEviction}, 9, "new disks"},
		"drain canceled":            {changes{drainAt(3), evictAt(5), func(s *Observed) { s.Offer.Spec.Drain = nil }}, 5, "abuse"},
		"eviction postponed":        {changes{evictAt(5), evictAt(7)}, 7, "abuse"},
		"missed drain":              {changes{nowAt(4), drainAt(3), evictAt(5)}, 5, "abuse"},
		"eviction before absence":   {changes{noHeartbeat, evictAt(5)}, 5, "abuse"},
		"absence before eviction":   {changes{evictAt(1000), noHeartbeat}, 721, absent},
		"the requester returns":     {changes{evictAt(1000), noHeartbeat, heartbeat}, 1000, "abuse"},
		"canceled during absence":   {changes{evictAt(5), noHeartbeat, cancelEviction}, 721, absent},
		"eviction before provider":  {changes{providerAt(9), evictAt(5)}, 5, "abuse"},
		"provider before eviction":  {changes{providerAt(3), evictAt(5)}, 3, "Preempted"},
		"due after the other's end": {changes{providerAt(3), evictAt(5), nowAt(5)}, 5, "abuse"},
	} {
		s := runningGuest(t)
		for _, change := range c.changes {
			change(s)
			for writes := 0; Decide(s).Receipt != nil; writes++ {
				require.Less(t, writes, 2, "%s: the receipt keeps changing", name)
				s.withReceipt(t)
			}
		}
		require.Equal(t, new(afterHours(c.hours).Format(time.RFC3339)), s.Receipt.Value.EndsAt, name)
		require.Equal(t, &c.reason, s.Receipt.Value.Reason, name)
	}
}

// evictingInstallation is an installation whose live deployment can differ from the cached one.
type evictingInstallation struct {
	*installation
	live *v1alpha1.ManagedDeployment
}

func (in *evictingInstallation) Deployment(context.Context, string, string) (*v1alpha1.ManagedDeployment, error) {
	return in.live, nil
}

func newEvictingInstallation(t *testing.T, hours int) *evictingInstallation {
	base := newInstallation(t, false)
	in := &evictingInstallation{base, base.guest}
	in.r.API = in
	evictAt(hours)(&Observed{Deployment: in.guest})
	return in
}

func (in *installation) recoveryNeeded() metav1.Condition {
	if c := meta.FindStatusCondition(in.offers["offer"].Status.Conditions, v1alpha1.ConditionRecoveryNeeded); c != nil {
		return *c
	}
	return metav1.Condition{}
}

// The bidder announces an eviction, and is then down for a week. After that downtime, the bidder
// withdraws the notices for absent requesters, but it must still carry out the eviction.
func TestAnnouncedEvictionSurvivesDowntime(t *testing.T) {
	in := newEvictingInstallation(t, 2)
	in.ready(guestKey)
	in.clock.SetTime(afterHours(7 * 24))
	in.ready(guestKey.offerKey(), guestKey)
	require.NotNil(t, in.guest.DeletionTimestamp)
}

// The host's PDS rejects writes until an eviction is an hour overdue. The guest must survive, and
// the offer must name the deployment until the host removes the eviction.
func TestUnannouncedEvictionIsReported(t *testing.T) {
	in := newEvictingInstallation(t, 2)
	in.account.writeErr = errUnavailable
	in.clock.SetTime(afterHours(2))
	in.ready(guestKey)
	in.account.writeErr = nil
	in.clock.SetTime(afterHours(3))
	in.ready(guestKey)
	require.Nil(t, in.guest.DeletionTimestamp)
	require.Equal(t, reasonEvictionMissed, in.recoveryNeeded().Reason)
	require.Contains(t, in.recoveryNeeded().Message, in.guest.Name)

	in.guest.Spec.Eviction = nil
	in.ready(guestKey)
	require.Empty(t, in.recoveryNeeded())
}

// The host cancels an eviction, but the bidder's cache still contains the eviction when it is due.
// The guest must survive.
func TestStaleCacheDoesNotEvict(t *testing.T) {
	in := newEvictingInstallation(t, 2)
	in.ready(guestKey)
	in.live = in.guest.DeepCopy()
	in.live.Spec.Eviction = nil
	in.clock.SetTime(afterHours(2))
	in.ready(guestKey)
	require.Nil(t, in.guest.DeletionTimestamp)
	require.NotEqual(t, "abuse", in.account.records[atproto.Key{Collection: lexicons.MarketReceipt, RKey: in.guest.Name}].Value["reason"])
}
