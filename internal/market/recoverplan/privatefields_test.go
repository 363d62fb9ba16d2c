package recoverplan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAPublicInfraGetsTheTCPRoutesOfItsManifest(t *testing.T) {
	existing := &v1alpha1.Infra{Spec: v1alpha1.InfraSpec{Contracts: []v1alpha1.Contract{{Name: "git"}}}}
	manifest := existing.DeepCopy()
	manifest.Spec.Contracts = append(manifest.Spec.Contracts, v1alpha1.Contract{Name: "removed"})
	kept := v1alpha1.TCPRoute{Listen: 2222, Contract: "git", Port: 22}
	manifest.Spec.TCPRoutes = []v1alpha1.TCPRoute{{Listen: 5432, Contract: "removed", Port: 5432}, kept}
	require.Equal(t, []v1alpha1.TCPRoute{kept}, completed(existing, manifest).Spec.TCPRoutes)

	existing.Spec.TCPRoutes = []v1alpha1.TCPRoute{{Listen: 2200, Contract: "git", Port: 22}}
	require.Equal(t, existing.Spec.TCPRoutes, completed(existing, manifest).Spec.TCPRoutes, "newer routes take precedence")
}
