package bidder

import (
	"context"
	"testing"
	"time"
)

// An error, a timeout or an empty repository is not a release. The bidder keeps the guest for the
// offer's keepUnreachableSeconds, and deletes it only then.
func TestUnreadableRequesterKeepsItsGuest(t *testing.T) {
	for name, readErr := range map[string]error{"error": errAway, "timeout": context.DeadlineExceeded, "empty repository": nil} {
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
		"the requester can't be read":                        func(s *Observed) { s.Remote.Err = errAway },
		"the requester has no award for it":                  func(s *Observed) { s.Remote.Award = nil },
		"the requester has no sign of life":                  func(s *Observed) { s.Remote.Heartbeat = nil },
		"the requester gives no sign of life since " + stale: func(s *Observed) { s.Remote.Heartbeat.Value.RefreshedAt = stale },
	} {
		s := runs(t).but(change)
		s.Now = start.Add(livenessGrace)
		s.Receipt.Value.Reason, s.Receipt.Value.EndsAt = &reason, new(start.Add(noticePeriod).Format(time.RFC3339))
		if got := did(s.checkLiveness()); got != "nothing" {
			t.Errorf("%s: got %s, want no change", reason, got)
		}
	}
}
