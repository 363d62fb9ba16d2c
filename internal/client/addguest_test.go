package client

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAdditionToAPublicInfraRequiresConsent(t *testing.T) {
	public := AsDeployment(&v1alpha1.Infra{Spec: v1alpha1.InfraSpec{Record: &v1alpha1.RecordBinding{}}})
	require.ErrorContains(t, public.checkAddition("web", false), "add --public")
	require.NoError(t, public.checkAddition("web", true))
}
