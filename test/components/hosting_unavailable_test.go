package components

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// code waits until a deployment has the given diagnostic code.
func (w world) code(name, code string) *v1alpha1.ManagedDeployment {
	w.Helper()
	return w.until(name, code, func(d *v1alpha1.ManagedDeployment) bool { return d.Status.DiagnosticCode == code })
}

// In this test, the volume that stores the guests is not mounted. No deployment may fail, and no
// guest may be created or reported as deleted. All work must resume when the volume is mounted.
func TestUnmountedVolume(t *testing.T) {
	for name, restart := range map[string]bool{"at the start": true, "while running": false} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			w, dir := newWorld(t), filepath.Join(t.TempDir(), "guests")
			stop := w.startController("a", w.local(dir))
			w.create(newDeployment("kept"))
			w.create(newDeployment("deleted"))
			keys := w.phase("kept", v1alpha1.DeploymentReady).Status.Guests[0].SSHHostKeys
			w.phase("deleted", v1alpha1.DeploymentReady)

			must(os.Rename(dir, dir+".hidden"))
			must(os.Mkdir(dir, 0o700))
			if restart {
				stop()
				w.startController("a", w.local(dir))
			}
			must(w.api.Delete(t.Context(), "deleted", metav1.DeleteOptions{}))
			w.create(newDeployment("new"))
			w.touch("kept", "1")
			for _, name := range []string{"kept", "deleted", "new"} {
				if d := w.code(name, provider.CodeLedgerMissing); d.Status.Phase == v1alpha1.DeploymentFailed {
					t.Errorf("%s has failed", name)
				}
			}

			must(os.Remove(dir)) // fails if anything was written to the mount point
			must(os.Rename(dir+".hidden", dir))
			w.gone("deleted")
			w.phase("new", v1alpha1.DeploymentReady)
			if got := w.phase("kept", v1alpha1.DeploymentReady).Status.Guests[0].SSHHostKeys; !slices.Equal(got, keys) {
				t.Errorf("host keys %q, want %q", got, keys)
			}
		})
	}
}

func TestUnknownProviderIsReportedAndDeletable(t *testing.T) {
	w, fakeClock := newWorld(t), clocktesting.NewFakeClock(time.Now())
	w.clock = fakeClock
	w.startController("a", &fake.Provider{})
	d := newDeployment("web")
	d.Spec.Provider = "typo"
	w.create(d)
	w.until("web", "the reason", func(d *v1alpha1.ManagedDeployment) bool {
		fakeClock.Step(time.Second)
		return d.Status.DiagnosticCode == provider.CodeProviderUnknown && d.Status.Phase == v1alpha1.DeploymentPending
	})
	w.delete("web")
}

func TestDeletionInterruptsAHungApply(t *testing.T) {
	w, applying := newWorld(t), make(chan struct{}, 10)
	w.startController("a", &fake.Provider{Before: func(ctx context.Context, c fake.Call) error {
		if c.Do == fake.Apply {
			applying <- struct{}{}
			<-ctx.Done()
		}
		return ctx.Err()
	}})
	w.create(newDeployment("web"))
	<-applying
	w.delete("web")
}
