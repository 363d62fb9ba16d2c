//go:build e2e

package guests

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The test runs the first uninstall step of docs/cluster-setup.md, while the requester is still running.
// That step must end every guest, so this test must not run in parallel with others.
func TestUninstallReleases(t *testing.T) {
	install(t)
	contracts := plane.Admin().Infra.SocialwebV1alpha1().ComputeContracts()
	alone := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: "infra-alone-web"}}
	if _, err := contracts.Create(t.Context(), alone, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	guests := []*v1alpha1.ComputeContract{held(t, plane.Infra(t, requested("web")), "web"), held(t, "alone", "web")}
	commands(t)("Uninstall", 1)
	for _, c := range guests {
		noGuest(t, c)
	}
	if left, err := contracts.List(t.Context(), metav1.ListOptions{}); err != nil || len(left.Items) > 0 {
		t.Errorf("remaining contracts: got %v, %+v; want none", err, left)
	}
}
