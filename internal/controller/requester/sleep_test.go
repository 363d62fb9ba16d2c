package requester

import (
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestTimeoutsStartAgainAfterAWakeUp(t *testing.T) {
	releasing := func(t *testing.T) *scenario {
		s := held(t)
		s.Contract.Spec.Release = true
		s.decide()
		return s
	}
	for name, begin := range map[string]func(*testing.T) *scenario{"bids": requesting, "guest": awarded, "release": releasing} {
		s := begin(t)
		s.AwakeSince = start.Add(9 * time.Hour)
		for _, awake := range []time.Duration{0, defaultReady - time.Second, defaultReady} {
			s.Now = s.AwakeSince.Add(awake)
			s.decide()
			status := &s.Contract.Status
			if got := status.Phase.Finished() || name != "release" && status.Attempt.ClosedAt != nil; got != (awake == defaultReady) {
				t.Errorf("%s: timed out = %t after being awake for %s", name, got, awake)
			}
		}
	}
}

// The stored status claims that the guest has been unreachable for a day. The requester must
// confirm the failure only if it has observed the failure itself. The test runs the prober in
// virtual time.
func TestFailureIsConfirmedOnlyIfItWasObserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var guests pipeGuests
		s, k, enqueued := held(t), Key{Name: "c"}, make(chan struct{}, 100)
		p := newProber(clock.RealClock{}, &guests, func(Key) { enqueued <- struct{}{} })
		conditions := &s.Contract.Status.Conditions
		reconcile := func() {
			s.Now, s.Reachable, s.Failure = time.Now(), p.reachable(k, s.Contract), p.failure(k, s.Contract)
			s.decide()
			p.track(t.Context(), k, s.Contract)
		}
		// The confirm helper asks the requester to confirm the failure, as the deployment
		// controller would. It checks whether the requester confirmed the failure. It also checks
		// whether the requester reset the time since which the guest counts as unreachable.
		confirm := func(when string, confirmed, restarted bool) {
			t.Helper()
			time.Sleep(5 * time.Minute)
			meta.SetStatusCondition(conditions, metav1.Condition{
				Type: v1alpha1.ConditionFailureConfirmed, Status: metav1.ConditionUnknown, LastTransitionTime: metav1.Now(),
			})
			asked, before := time.Now(), condition(*conditions, v1alpha1.ConditionGuestReachable).LastTransitionTime
			for reconcile(); confirmationRequested(&s.Contract.Status); reconcile() {
				select {
				case <-enqueued:
				case <-time.After(time.Hour):
					t.Fatalf("%s: the request is not answered", when)
				}
			}
			got := meta.IsStatusConditionTrue(*conditions, v1alpha1.ConditionFailureConfirmed)
			since := condition(*conditions, v1alpha1.ConditionGuestReachable).LastTransitionTime
			if got != confirmed || since.After(before.Time) != restarted || got && s.Failure.Last.Before(asked) {
				t.Errorf("%s: confirmed = %t by %+v, period since %s; want confirmed = %t, restarted = %t", when, got, s.Failure, since, confirmed, restarted)
			}
		}
		restore := func() {
			meta.RemoveStatusCondition(conditions, v1alpha1.ConditionGuestReachable)
			meta.SetStatusCondition(conditions, metav1.Condition{
				Type: v1alpha1.ConditionGuestReachable, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(time.Now().Add(-24 * time.Hour)),
			})
		}

		restore()
		confirm("healthy guest after a restart", false, true)
		s.expectReason(v1alpha1.ConditionGuestReachable, v1alpha1.ReasonGuestReachable)

		guests.frozen.Store(true)
		restore()
		confirm("new failure after a restore", false, true)
		confirm("lasting failure", true, false)

		s.AwakeSince = time.Now()
		confirm("after a wake-up", false, true)
		confirm("lasting failure", true, false)

		s.Contract.Generation += 2
		confirm("after a stop and a start", false, true)

		p.track(t.Context(), k, nil)
		p.running.Wait()
	})
}
