package decision

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// That guests are starting is written once they take a while. That they run, or can't, is written
// at once.
func TestAStartIsWrittenOnceItTakesAWhile(t *testing.T) {
	starting := guest(v1alpha1.GuestStarting)
	for _, c := range []struct {
		name    string
		guest   provider.Guest
		after   time.Duration
		was     v1alpha1.DeploymentPhase
		changed bool
		at      time.Duration // 0: when something happens
	}{
		{name: "just told", guest: starting, was: v1alpha1.DeploymentProvisioning, at: time.Second},
		{name: "a while ago", guest: starting, after: time.Second, was: v1alpha1.DeploymentProvisioning, changed: true},
		{name: "nobody has said so", guest: starting, was: v1alpha1.DeploymentPending, changed: true},
		{name: "it runs", guest: guest(v1alpha1.GuestRunning), was: v1alpha1.DeploymentProvisioning, changed: true},
		{name: "it doesn't last", guest: guest(v1alpha1.GuestLost, down(time.Minute), func(g *provider.Guest) { g.Reason = provider.CodeStopsAtOnce }), was: v1alpha1.DeploymentProvisioning, changed: true, at: time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := observed(was(c.was, 0), ledger(2, "new", c.guest))
			o.Now = now.Add(c.after)
			got := Decide(o)
			if got.Do != Wait || got.Changed != c.changed {
				t.Errorf("%s, changed %t, want %t", got.Do, got.Changed, c.changed)
			}
			if (c.at == 0) != got.RequeueAt.IsZero() || c.at != 0 && !got.RequeueAt.Equal(now.Add(c.at)) {
				t.Errorf("looks again at %s", got.RequeueAt)
			}
		})
	}
}
