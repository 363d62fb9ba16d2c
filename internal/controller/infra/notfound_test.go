package infra

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// If a server does not serve an object's kind, it returns a plain 404, which client-go turns into
// NotFound. That error does not prove that the object was deleted. The controller must therefore
// not release a running guest or mark it as failed.
func TestUnservedKindDoesNotProveDeletion(t *testing.T) {
	served := true
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !served {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusNotFound)
		status := apierrors.NewNotFound(v1alpha1.Resource("computecontracts"), "infra-web-front").Status()
		status.Kind, status.APIVersion = "Status", "v1"
		_ = json.NewEncoder(w).Encode(status)
	}))
	defer s.Close()
	clients, err := framework.NewClients(&rest.Config{Host: s.URL}, false)
	if err != nil {
		t.Fatal(err)
	}
	api := &apiClient{clients, clients}
	ask := func() (contract, deployment error) {
		_, contract = api.Contract(t.Context(), "default", "infra-web-front")
		_, deployment = api.Deployment(t.Context(), Key{lifecycle.KindInfra, "default", "web"})
		return contract, deployment
	}
	if contract, deployment := ask(); !framework.IsGone(contract) || !framework.IsGone(deployment) {
		t.Errorf("IsGone is false for %v or %v, want true", contract, deployment)
	}
	served = false
	contract, deployment := ask()
	if !apierrors.IsNotFound(contract) || !apierrors.IsNotFound(deployment) {
		t.Errorf("errors = %v and %v, want NotFound", contract, deployment)
	}
	if framework.IsGone(contract) || framework.IsGone(deployment) || framework.IgnoreGone(contract) == nil {
		t.Errorf("a kind that isn't served counts as an object that is gone: %v", contract)
	}
}
