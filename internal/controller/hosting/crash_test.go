package hosting_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// supervisors are the processes of guests below dir.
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

// A controller is killed after the guest was made and before that is written down. The
// next one finds the same guest.
func TestFaultCrashAfterApplyAdoptsTheGuest(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.create(newDeployment("web"))
	w.crash(dir, afterApply)
	before := supervisors(t, dir)
	if d := w.get("web"); len(before) != 1 || len(d.Status.Guests) > 0 || d.Status.PlanFingerprint == "" {
		t.Fatalf("processes %v, status %+v", before, d.Status)
	}
	w.control("here", w.local(dir))
	w.phase("web", v1alpha1.DeploymentReady)
	if after := supervisors(t, dir); !slices.Equal(after, before) || len(w.disks(dir)) != 1 {
		t.Errorf("processes %v, before %v; disks %v", after, before, w.disks(dir))
	}
}

// A controller is killed after the intent was written and before the provider was told.
// The next one goes on without anybody's help.
func TestFaultCrashBeforeApplyStillCreatesTheGuest(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.create(newDeployment("web"))
	w.crash(dir, beforeApply)
	if d := w.get("web"); len(w.disks(dir)) > 0 || d.Status.PlanFingerprint == "" || d.Status.Host != "here" {
		t.Fatalf("disks %v, status %+v", w.disks(dir), d.Status)
	}
	w.control("here", w.local(dir))
	w.phase("web", v1alpha1.DeploymentReady)
	if found := supervisors(t, dir); len(found) != 1 {
		t.Errorf("processes %v", found)
	}
}

// A deployment is deleted before it was written down that it has a guest. That is found
// by its identity, and nothing is left.
func TestFaultDeletionFindsAnUnrecordedGuest(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.create(newDeployment("web"))
	w.crash(dir, afterApply)
	if err := w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.control("here", w.local(dir))
	w.gone("web")
	if found := supervisors(t, dir); len(found)+len(w.disks(dir)) > 0 {
		t.Errorf("processes %v, disks %v", found, w.disks(dir))
	}
}

// A controller is killed while it deletes. The next ones delete, and never make the
// guest again. The steps within a deletion are killed in the tests of package supervisor.
func TestFaultCrashDuringDeletionNeverRecreatesTheGuest(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	w.create(newDeployment("web"))
	w.crash(dir, afterApply)
	if err := w.api.Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.crash(dir, beforeDelete)
	if len(w.disks(dir)) != 1 {
		t.Fatalf("disks %v", w.disks(dir))
	}
	w.crash(dir, afterDelete)
	if found := supervisors(t, dir); len(found)+len(w.disks(dir)) > 0 {
		t.Errorf("processes %v, disks %v", found, w.disks(dir))
	}
	p := w.local(dir)
	w.control("here", p)
	w.gone("web")
	// The identity never gets another guest, whoever asks.
	w.create(newDeployment("web"))
	again := w.until("web", "the refusal", func(d *v1alpha1.ManagedDeployment) bool { return d.Status.Phase == v1alpha1.DeploymentFailed })
	if again.Status.DiagnosticCode != "IdentityUsed" || len(w.disks(dir)) > 0 {
		t.Errorf("status %+v, disks %v", again.Status, w.disks(dir))
	}
}
