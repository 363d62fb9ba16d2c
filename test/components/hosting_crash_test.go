package components

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// The supervisors helper finds the processes that supervise the guests in dir, and returns their
// /proc paths.
func supervisors(t *testing.T, dir string) []string {
	t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(path string) bool {
		line, err := os.ReadFile(path)
		return err != nil || !strings.Contains(string(line), "\x00sandbox\x00--dir\x00"+dir)
	})
}

// A controller creates the guest, but is killed before it records the guest in the status. The next
// controller must adopt that guest.
func TestFaultCrashAfterApplyAdoptsTheGuest(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.create(newDeployment("web"))
	w.crash(dir, afterApply)
	before := supervisors(t, dir)
	if d := w.get("web"); len(before) != 1 || len(d.Status.Guests) > 0 || d.Status.PlanFingerprint == "" {
		t.Fatalf("processes = %v, status = %+v, want one process and only the intent in the status", before, d.Status)
	}
	w.startController("here", w.local(dir))
	w.phase("web", v1alpha1.DeploymentReady)
	if after := supervisors(t, dir); !slices.Equal(after, before) || len(w.disks(dir)) != 1 {
		t.Errorf("processes = %v, want %v; disks = %v, want one", after, before, w.disks(dir))
	}
}

// A controller records the plan in the status, but is killed before it calls the provider. The next
// controller must create the guest without manual intervention.
func TestFaultCrashBeforeApplyStillCreatesTheGuest(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.create(newDeployment("web"))
	w.crash(dir, beforeApply)
	if d := w.get("web"); len(w.disks(dir)) > 0 || d.Status.PlanFingerprint == "" || d.Status.Host != "here" {
		t.Fatalf("disks = %v, status = %+v, want no disks and the intent in the status", w.disks(dir), d.Status)
	}
	w.startController("here", w.local(dir))
	w.phase("web", v1alpha1.DeploymentReady)
	if found := supervisors(t, dir); len(found) != 1 {
		t.Errorf("processes = %v, want one", found)
	}
}

// A deployment is deleted before its guest is recorded in the status. The controller finds the
// guest by the deployment's identity and deletes it.
func TestFaultDeletionFindsAnUnrecordedGuest(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.create(newDeployment("web"))
	w.crash(dir, afterApply)
	if err := w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.startController("here", w.local(dir))
	w.gone("web")
	if found := supervisors(t, dir); len(found)+len(w.disks(dir)) > 0 {
		t.Errorf("processes = %v, disks = %v, want none", found, w.disks(dir))
	}
}

// A controller is killed during a deletion. Later controllers must finish the deletion and must
// never recreate the guest. Crashes inside the provider's Delete method are tested in the
// supervisor package.
func TestFaultCrashDuringDeletionNeverRecreatesTheGuest(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.create(newDeployment("web"))
	w.crash(dir, afterApply)
	if err := w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.crash(dir, beforeDelete)
	if len(w.disks(dir)) != 1 {
		t.Fatalf("disks = %v, want one", w.disks(dir))
	}
	w.crash(dir, afterDelete)
	if found := supervisors(t, dir); len(found)+len(w.disks(dir)) > 0 {
		t.Errorf("processes = %v, disks = %v, want none", found, w.disks(dir))
	}
	p := w.local(dir)
	w.startController("here", p)
	w.gone("web")
	// A new deployment with the same identity does not get a guest.
	w.create(newDeployment("web"))
	again := w.until("web", "the refusal", func(d *v1alpha1.ManagedDeployment) bool { return d.Status.Phase == v1alpha1.DeploymentFailed })
	if again.Status.DiagnosticCode != "IdentityUsed" || len(w.disks(dir)) > 0 {
		t.Errorf("status = %+v, disks = %v, want IdentityUsed and no disks", again.Status, w.disks(dir))
	}
}
