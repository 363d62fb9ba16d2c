package bidder

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testsleep"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// A read of the requester's repository can fail, time out or find no records. The bidder treats
// none of these results as a release. It deletes the guest only after the offer's
// keepUnreachableSeconds have passed.
func TestUnreadableRequesterKeepsItsGuest(t *testing.T) {
	for name, readErr := range map[string]error{"error": errUnavailable, "timeout": context.DeadlineExceeded, "empty repository": nil} {
		t.Run(name, func(t *testing.T) {
			in := newInstallation(t, false)
			in.requester = flakyAccount{records: records{}, readErr: readErr}
			keep := time.Duration(*in.offers["offer"].Spec.KeepUnreachableSeconds) * time.Second
			for elapsed := time.Duration(0); in.guest.DeletionTimestamp == nil; elapsed += noticeInterval {
				if elapsed > keep+noticePeriod {
					t.Fatalf("the guest still exists after %s", elapsed)
				}
				in.clock.SetTime(start.Add(elapsed))
				in.ready(Key{Offer: guestKey.Offer, Requester: alice}, guestKey)
			}
			if elapsed := in.clock.Since(start); elapsed < keep {
				t.Errorf("the guest was deleted after %s, want at least %s", elapsed, keep)
			}
		})
	}
}

// abandoned returns a guest whose requester has stopped its heartbeats, and the deadline of its notice.
func abandoned(t *testing.T) (*Observed, time.Time) {
	s := runningGuest(t)
	s.Now, s.Remote.Since, s.Remote.Heartbeat.Value.RefreshedAt = start.Add(livenessGrace), start, "2026-11-20T00:00:00Z"
	deadline := s.Now.Add(8 * 24 * time.Hour)
	requireDeadline(t, s.withReceipt(t), deadline)
	return s, deadline
}

func requireDeadline(t *testing.T, s *Observed, want time.Time) {
	t.Helper()
	require.Equal(t, want.Format(time.RFC3339), *s.Receipt.Value.EndsAt)
}

func TestOutageNeitherPostponesNorCausesAnEnd(t *testing.T) {
	for name, outage := range map[string]RequesterState{"directory": {MayHaveMoved: true}, "PDS": {Err: errUnavailable}, "empty PDS": {}} {
		t.Run(name, func(t *testing.T) {
			s, deadline := abandoned(t)
			stale := *s.Remote
			if outage.Since = start; outage.MayHaveMoved {
				outage.Award, outage.Heartbeat = stale.Award, stale.Heartbeat
			}
			s.Now, s.Remote = deadline.Add(-48*time.Hour), &outage
			requireDeadline(t, s.withReceipt(t), deadline)
			unreachableSince := s.Now

			s.Now = deadline.Add(48 * time.Hour)
			require.Equal(t, "nothing", actionOf(Decide(s)), "during the outage")
			lasting := *s
			lasting.Now = unreachableSince.Add(30 * 24 * time.Hour)
			require.Equal(t, "delete", actionOf(Decide(&lasting)), "after keepUnreachableSeconds")

			s.Remote = &stale
			requireDeadline(t, s.withReceipt(t), deadline)
			require.Equal(t, "delete", actionOf(Decide(s)), "after the outage")
		})
	}
}

// 05b7d33f has published this notice during an outage of the requester's PDS.
func TestStoredAbsenceKeepsItsDeadlines(t *testing.T) {
	s, _ := abandoned(t)
	s.Receipt.Value.EndsAt, s.Receipt.Value.Absence = nil, nil
	require.NoError(t, json.Unmarshal([]byte(`{"endsAt": "2027-02-01T00:00:00Z", "reason": "the requester's repository is unreachable",
		"absence": {"heartbeat": "2026-11-20T00:00:00Z", "unreachableSince": "2027-01-30T00:00:00Z"}}`), s.Receipt.Value))
	_, cid, err := market.Encode(s.Receipt.Value)
	require.NoError(t, err)
	s.Receipt.Ref.Cid = cid
	stale := s.Remote
	s.Now, s.Remote = time.Date(2027, time.February, 28, 0, 0, 0, 0, time.UTC), &RequesterState{Err: errUnavailable, Since: start}
	require.Equal(t, "nothing", actionOf(Decide(s)), "29 days into the outage")
	lasting := *s
	lasting.Now = s.Now.Add(24 * time.Hour)
	require.Equal(t, "delete", actionOf(Decide(&lasting)), "30 days into the outage")

	s.Remote = stale
	requireDeadline(t, s.withReceipt(t), time.Date(2027, time.February, 1, 0, 0, 0, 0, time.UTC))
}

func TestHeartbeatFromAWrongClockRestartsTheNotice(t *testing.T) {
	s, deadline := abandoned(t)
	s.Now, s.Remote.Heartbeat.Value.RefreshedAt = s.Now.Add(time.Hour), "2026-11-20T01:00:00Z"
	requireDeadline(t, s.withReceipt(t), deadline.Add(time.Hour))
}

func TestCanceledDrainLeavesNoDeadlineForAnAbsentRequester(t *testing.T) {
	s, deadline := abandoned(t)
	s.Offer.Spec.Drain = &v1alpha1.Drain{At: metav1.NewTime(start.Add(24 * time.Hour))}
	requireDeadline(t, s.withReceipt(t), s.Offer.Spec.Drain.At.Time)
	s.Offer.Spec.Drain = nil
	requireDeadline(t, s.withReceipt(t), deadline)
}

func TestDiskOfAnAbandonedGuestIsKeptWhileItsRequesterMayReturn(t *testing.T) {
	for agreed, want := range map[int32]*int64{86400: new(int64(30 * 86400)), 0: nil} {
		s, deadline := abandoned(t)
		s.Now, s.Deployment.Spec.KeepSeconds = deadline, &agreed
		if Decide(s).Receipt != nil { // The receipt shows the agreed period.
			s.withReceipt(t)
		}
		n := Decide(s)
		require.True(t, n.Delete)
		require.Equal(t, want, n.KeepSeconds)
	}
}

// In this test, the bidder announces a time at which it will delete a guest. That time passes while
// the host's machine is asleep. Right after the machine wakes up, the bidder fails to read the
// requester's records. The guest must survive, because the machine's network may not be up yet.
func TestSleepDoesNotCountAsObservedAbsence(t *testing.T) {
	in := newInstallation(t, false)
	in.requester.readErr = errUnavailable
	keep := time.Duration(*in.offers["offer"].Spec.KeepUnreachableSeconds) * time.Second
	woke := start
	in.r.AwakeSince = func() time.Time { return woke }
	for elapsed := livenessGrace; elapsed < keep; elapsed += noticeInterval {
		in.clock.SetTime(start.Add(elapsed))
		in.ready(guestKey)
	}
	woke = in.clock.Now().Add(11 * time.Hour)
	for awake := time.Duration(0); awake <= noticePeriod; awake += noticeInterval {
		in.clock.SetTime(woke.Add(awake))
		in.ready(guestKey)
		if got := in.guest.DeletionTimestamp != nil; got != (awake == noticePeriod) {
			t.Fatalf("deleted = %t after being awake for %s", got, awake)
		}
	}
}

func TestOfferingIsRefreshedAfterSleep(t *testing.T) {
	in := newInstallation(t, false)
	machine := &testsleep.Clock{WithTicker: clocktesting.NewFakeClock(start)}
	in.r.Clock = machine
	in.ready()
	before := in.account.records[offeringKey].CID
	machine.Sleep(gcInterval)
	if in.ready(); in.account.records[offeringKey].CID == before {
		t.Error("the offering is not refreshed after a day of sleep")
	}
}

func TestHeartbeatEnqueuesOnlyGuestsUnderNotice(t *testing.T) {
	in := newInstallation(t, false)
	for _, c := range []struct {
		age  time.Duration
		want []Key
	}{{0, nil}, {livenessGrace, []Key{guestKey}}} {
		in.clock.SetTime(start.Add(c.age))
		in.ready(guestKey)
		var got []Key
		in.r.Enqueue = func(k Key) { got = append(got, k) }
		in.r.heartbeatChanged(Key{Offer: guestKey.Offer, Requester: bob})
		in.r.heartbeatChanged(Key{Offer: guestKey.Offer, Requester: alice})
		if !slices.Equal(got, c.want) {
			t.Errorf("guest of age %s: enqueued %v, want %v", c.age, got, c.want)
		}
	}
}
