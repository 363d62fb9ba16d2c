package projects

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestSecretWaitsUntilItsDirectoriesAreBackedUp(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.NotContains(t, r.URL.Path, "/secrets")
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(server.Close)
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "blog"}}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: client.GuestContract, Data: &v1alpha1.ContractData{Paths: []string{"/srv/old"}}}}
	p := &liveProject{
		ProjectUpdate: &ProjectUpdate{Client: c, Options: &client.DataOptions{Contracts: c}},
		stored:        Project{Infra: view.AsDeployment(infra)}, paths: []string{"/srv/old", "/srv/new"},
	}
	require.ErrorContains(t, p.save(t.Context(), map[string][]byte{"project": []byte("new")}), "cannot be added to its backups")
}
