package hosting

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// The provider runs three guests, but the store is restored from a backup that lists only one. The
// controller must not remove any guest, no matter how often the spec is edited. After the user sets
// the rebuild annotation, changes to the spec take effect again.
func TestRestoredStoreRemovesNothing(t *testing.T) {
	s, p := newStore(), &fake.Provider{}
	r := newReconciler(s, s, p)
	step := func(change func(*v1alpha1.ManagedDeployment), guests int, code string) {
		t.Helper()
		s.change(change)
		for range 2 {
			if _, err := r.Reconcile(t.Context(), web); err != nil {
				t.Fatal(err)
			}
		}
		if got := s.now().Status; len(p.Guests()) != guests || got.DiagnosticCode != code || got.Phase != v1alpha1.DeploymentReady {
			t.Fatalf("guests %v, status %+v; want %d guests and code %q", p.Guests(), got, guests, code)
		}
	}
	scale := func(n int32) func(*v1alpha1.ManagedDeployment) {
		return func(d *v1alpha1.ManagedDeployment) {
			d.Generation++
			d.Spec.Workloads[0].Replicas = &n
		}
	}
	step(scale(1), 1, "")
	backup := s.now()
	for _, edits := range []int{0, 9} {
		for _, n := range []int32{2, 4, 3} {
			step(scale(n), int(n), "")
		}
		step(backup.DeepCopyInto, 3, provider.CodeLedgerAhead)
		for range edits {
			step(scale(2), 3, provider.CodeLedgerAhead)
		}
		step(func(d *v1alpha1.ManagedDeployment) {
			d.Annotations = map[string]string{v1alpha1.AnnotationRebuild: "true"}
		}, 3, "")
		step(scale(1), 1, "")
	}
}
