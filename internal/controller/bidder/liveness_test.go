package bidder

import (
	"context"
	"slices"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testsleep"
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

func TestNoticeOfEarlierReleaseKeepsItsDeadline(t *testing.T) {
	const stale = "2026-11-20T00:00:00Z"
	for reason, change := range map[string]func(*Observed){
		"the requester can't be read":                        func(s *Observed) { s.Remote.Err = errUnavailable },
		"the requester has no award for it":                  func(s *Observed) { s.Remote.Award = nil },
		"the requester has no sign of life":                  func(s *Observed) { s.Remote.Heartbeat = nil },
		"the requester gives no sign of life since " + stale: func(s *Observed) { s.Remote.Heartbeat.Value.RefreshedAt = stale },
	} {
		s := runningGuest(t).with(change)
		s.Now = start.Add(livenessGrace)
		s.Receipt.Value.Reason, s.Receipt.Value.EndsAt = &reason, new(start.Add(noticePeriod).Format(time.RFC3339))
		if got := actionOf(s.checkLiveness()); got != "nothing" {
			t.Errorf("%s: got %s, want no change", reason, got)
		}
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
