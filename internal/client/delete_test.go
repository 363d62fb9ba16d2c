package client

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestDeleteAcceptsADeploymentThatVanishes(t *testing.T) {
	t.Parallel()
	d := view.AsDeployment(&v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1"}})
	require.NoError(t, vanishingServer(t, 2).Delete(t.Context(), &Deletion{Deployment: d}, false))
}
