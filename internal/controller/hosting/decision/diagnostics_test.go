package decision

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func TestADownloadShowsItsProgressAndIsRetried(t *testing.T) {
	next := Decide(observed(func(o *Observed) {
		o.Failed, o.NotBefore = &provider.PendingError{Code: provider.CodeImageDownloading, Progress: "2 of 8 MiB received"}, now.Add(time.Second)
	}))
	ready := meta.FindStatusCondition(next.Status.Conditions, v1alpha1.ConditionReady)
	if next.Status.Phase != v1alpha1.DeploymentProvisioning || ready.Reason != provider.CodeImageDownloading ||
		!strings.Contains(ready.Message, "2 of 8 MiB") || next.RequeueAt.IsZero() {
		t.Errorf("decision = %+v, want Provisioning with the progress and a requeue", next)
	}
}

func TestAPausedGuestIsNotReadyAndNotRestarted(t *testing.T) {
	full := guest(v1alpha1.GuestLost, func(g *provider.Guest) { g.Reason = provider.CodeHostDiskFull })
	next := Decide(observed(was(v1alpha1.DeploymentReady, 2), ledger(2, "new", full)))
	if next.Do != Wait || next.Status.Phase != v1alpha1.DeploymentDegraded || next.Status.DiagnosticCode != provider.CodeHostDiskFull {
		t.Errorf("decision = %+v, want Wait, Degraded and HostDiskFull", next)
	}
}

func TestAGuestWithItsEarlierDiskIsReportedAndKeepsRunning(t *testing.T) {
	small := guest(v1alpha1.GuestRunning, func(g *provider.Guest) { g.Reason = provider.CodeDiskNotGrown })
	next := Decide(observed(was(v1alpha1.DeploymentReady, 2), ledger(2, "new", small)))
	if next.Do != Wait || next.Status.Phase != v1alpha1.DeploymentReady || next.Status.DiagnosticCode != provider.CodeDiskNotGrown {
		t.Errorf("decision = %+v, want Wait, Ready and DiskNotGrown", next)
	}
}

func TestDiagnosticConditionsLastAsLongAsTheirCause(t *testing.T) {
	o := observed(ledger(2, "new", guest(v1alpha1.GuestStarting, func(g *provider.Guest) { g.BootProblem = "its console is empty" })))
	o.Seen.Warning = &provider.Warning{Reason: "KVMUnavailable", Message: "no KVM"}
	o.Deployment.Status = Decide(o).Status
	for kind, want := range map[string]string{
		v1alpha1.ConditionBooted: "guest web-main-0 is still starting, and its console is empty", v1alpha1.ConditionIsolated: "no KVM",
	} {
		if c := meta.FindStatusCondition(o.Deployment.Status.Conditions, kind); c == nil || c.Status != "False" || c.Message != want {
			t.Errorf("%s = %+v, want False with message %q", kind, c, want)
		}
	}
	ledger(2, "new", guest(v1alpha1.GuestRunning))(o)
	if conditions := Decide(o).Status.Conditions; len(conditions) != 1 {
		t.Errorf("conditions = %+v, want only Ready", conditions)
	}
}
