package kubectlinfra

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The user may not log in to the guest, so nothing shows whether the project works with the restored data.
func TestRestoreFailsIfItCannotWatchTheProject(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	t.Cleanup(server.Close)
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	infra := &v1alpha1.Infra{}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: client.GuestContract, State: v1alpha1.ContractRequested}}
	infra.Status.Requests = []v1alpha1.ContractRequest{{Contract: client.GuestContract, ComputeContract: "blog"}}
	g := client.DeclaredGuest{Deployment: view.AsDeployment(infra), Contract: client.GuestContract}

	err = watchRestoredProject(t.Context(), c, g, &client.DataOptions{Warn: func(string) {}}, "blog")
	require.Regexp(t, "(?s)the data is restored, but the project's start could not be watched.*kubectl infra status blog", err)
}
