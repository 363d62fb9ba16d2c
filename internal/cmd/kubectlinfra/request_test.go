package kubectlinfra

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Three contracts are requested. The command must warn about the two that were released, even if the status is outdated.
func TestRequestDuringARelease(t *testing.T) {
	infra := &v1alpha1.Infra{}
	infra.Status.Contracts = []v1alpha1.ContractStatus{
		{Name: "a", Phase: v1alpha1.ContractPhaseReleasing}, {Name: "b", Phase: v1alpha1.ContractPhaseDeployed}, {Name: "c", Phase: v1alpha1.ContractPhaseDeployed},
	}
	var out strings.Builder
	m := &contractCommand{}
	m.name, m.Err = "request", &out
	m.warn(view.AsDeployment(infra), []string{"a", "b", "c"}, sets.New("b"))
	require.Contains(t, out.String(), "contract a was released")
	require.Contains(t, out.String(), "contract b was released")
	require.NotContains(t, out.String(), "contract c")
}
