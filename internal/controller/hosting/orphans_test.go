package hosting_test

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

// orphans waits until the metric says that there are so many.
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

// force a deployment out of the store while no controller runs.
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

// Guests that have lost their ManagedDeployment are reported, also where another has its name, and run
// on. One that names them again has them as they are.
func TestOrphans(t *testing.T) {
	var log testbinary.Buffer
	w, p := newWorld(t), &fake.Provider{}
	w.log = &log
	stop := w.control("a", p)
	w.create(newDeployment("web"))
	guest := w.phase("web", v1alpha1.DeploymentReady).Status.Guests[0].Name
	stop()
	w.force("web")
	other := newDeployment("web")
	other.Spec.Identity = "other"
	w.create(other)

	stop = w.control("a", p)
	w.orphans(1)
	w.phase("web", v1alpha1.DeploymentReady)
	w.delete("web")

	w.create(newDeployment("web"))
	w.phase("web", v1alpha1.DeploymentReady)
	w.orphans(0)
	w.delete("web")
	stop()
	if made := p.Made()[guest]; made != 1 || len(p.Guests()) > 0 {
		t.Errorf("it was made %d times, and left are %v", made, p.Guests())
	}
	if said := log.String(); strings.Count(said, "Found orphaned guests") != 1 || !strings.Contains(said, `provider="local" tenant="`+tenant+`" region="" identity="web"`) {
		t.Errorf("the log has\n%s", said)
	}
}
