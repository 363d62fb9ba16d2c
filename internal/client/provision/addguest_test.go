package provision

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAdditionToAPublicInfraRequiresConsent(t *testing.T) {
	public := view.AsDeployment(&v1alpha1.Infra{Spec: v1alpha1.InfraSpec{Record: &v1alpha1.RecordBinding{}}})
	require.ErrorContains(t, checkAddition(public, "web", false), "add --public")
	require.NoError(t, checkAddition(public, "web", true))
}
