package components

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-base/metrics/legacyregistry"
	"k8s.io/component-base/metrics/testutil"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// orphans waits until the metric reports n orphans.
func (w world) orphans(n int) {
	w.Helper()
	want := fmt.Sprintf(`# HELP infra_hosting_orphans [ALPHA] Number of deployments that have guests at a provider but no ManagedDeployment.
# TYPE infra_hosting_orphans gauge
infra_hosting_orphans %d
`, n)
	testwait.Until(w, "orphans", func() error {
		return testutil.GatherAndCompare(legacyregistry.DefaultGatherer, strings.NewReader(want), "infra_hosting_orphans")
	})
}

// force deletes a deployment and removes its finalizers. Call it only while no
// controller is running.
func (w world) force(name string) {
	w.Helper()
	if err := w.api.Delete(w.Context(), name, metav1.DeleteOptions{}); err != nil {
		w.Fatal(err)
	}
	if _, err := w.api.Patch(w.Context(), name, types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`), metav1.PatchOptions{}); err != nil {
		w.Fatal(err)
	}
	w.gone(name)
}

// A ManagedDeployment is lost. Its guests must keep running and must be reported as orphans, even
// if another deployment has the same name. A new deployment is then created with the identity of
// the lost deployment. It must adopt the guests without changing them.
func TestOrphans(t *testing.T) {
	var log testbinary.Buffer
	w, p := newWorld(t), &fake.Provider{}
	w.log = &log
	stop := w.startController("a", p)
	w.create(newDeployment("web"))
	guest := w.phase("web", v1alpha1.DeploymentReady).Status.Guests[0].Name
	stop()
	w.force("web")
	other := newDeployment("web")
	other.Spec.Identity = "other"
	w.create(other)

	stop = w.startController("a", p)
	w.orphans(1)
	w.phase("web", v1alpha1.DeploymentReady)
	w.delete("web")

	w.create(newDeployment("web"))
	w.phase("web", v1alpha1.DeploymentReady)
	w.orphans(0)
	w.delete("web")
	stop()
	if made := p.Creations()[guest]; made != 1 || len(p.Guests()) > 0 {
		t.Errorf("the guest was created %d times and %v remain, want once and none", made, p.Guests())
	}
	if logged := log.String(); strings.Count(logged, "Found orphaned guests") != 1 || !strings.Contains(logged, `provider="local" tenant="`+tenant+`" region="" identity="web"`) {
		t.Errorf("want one report of the orphan, but the log is\n%s", logged)
	}
}
