package provision

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestDeleteAcceptsADeploymentThatVanishes(t *testing.T) {
	t.Parallel()
	d := view.AsDeployment(&v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1"}})
	require.NoError(t, Delete(t.Context(), vanishingServer(t), &Deletion{Deployment: d}, false))
}

// vanishingServer returns a client whose server has the Infra "web", but answers each DELETE with
// NotFound.
func vanishingServer(t *testing.T) *client.Client {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"NotFound","code":404,`+
				`"message":"infras.socialweb.computer \"web\" not found","details":{"name":"web","group":"socialweb.computer","kind":"infras"}}`)
			return
		}
		_, _ = io.WriteString(w, `{"kind":"Infra","apiVersion":"socialweb.computer/v1alpha1","metadata":{"name":"web","uid":"1"}}`)
	}))
	t.Cleanup(server.Close)
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	return c
}
