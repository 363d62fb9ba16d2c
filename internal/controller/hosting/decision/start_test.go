package decision

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// While a guest is starting, the status update is delayed by a second. If the guest is running or
// has failed, the status is updated immediately.
func TestStartingStatusIsDelayed(t *testing.T) {
	starting := guest(v1alpha1.GuestStarting)
	for _, c := range []struct {
		name    string
		guest   provider.Guest
		after   time.Duration
		was     v1alpha1.DeploymentPhase
		changed bool
		at      time.Duration // at is the expected requeue delay, or 0 for no requeue.
	}{
		{name: "just started", guest: starting, was: v1alpha1.DeploymentProvisioning, at: time.Second},
		{name: "started a second ago", guest: starting, after: time.Second, was: v1alpha1.DeploymentProvisioning, changed: true},
		{name: "the phase is still Pending", guest: starting, was: v1alpha1.DeploymentPending, changed: true},
		{name: "the guest runs", guest: guest(v1alpha1.GuestRunning), was: v1alpha1.DeploymentProvisioning, changed: true},
		{name: "the guest stops at once", guest: guest(v1alpha1.GuestLost, down(time.Minute), func(g *provider.Guest) { g.Reason = provider.CodeStopsAtOnce }), was: v1alpha1.DeploymentProvisioning, changed: true, at: time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := observed(was(c.was, 0), ledger(2, "new", c.guest))
			o.Now = now.Add(c.after)
			got := Decide(o)
			if got.Do != Wait || got.Changed != c.changed {
				t.Errorf("got %s with changed = %t, want Wait with %t", got.Do, got.Changed, c.changed)
			}
			if (c.at == 0) != got.RequeueAt.IsZero() || c.at != 0 && !got.RequeueAt.Equal(now.Add(c.at)) {
				t.Errorf("requeued at %s, want a delay of %s", got.RequeueAt, c.at)
			}
		})
	}
}
