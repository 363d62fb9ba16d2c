package dev_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A local guest shares the test's loopback interface. The gateway must reach a service there with a
// certificate from the API server, and the deployment must report the gateway's URL.
func TestGatewayServesLocalhostNames(t *testing.T) {
	d := testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
	defer service.Close()
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.Contracts = []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractRequested}}
	web.Spec.Routes = []v1alpha1.Route{{Host: "web.localhost", Contract: "front", Port: int32(service.Listener.Addr().(*net.TCPAddr).Port), Access: v1alpha1.RoutePublic}}
	infras := d.Client.SocialwebV1alpha1().Infras()
	_, err := infras.Create(t.Context(), web, metav1.CreateOptions{})
	require.NoError(t, err)
	testwait.Until(t, "the page", func() error {
		request, _ := http.NewRequest(http.MethodPost, "http://"+d.Gateway, strings.NewReader("hello"))
		request.Host, request.Close = "web.localhost", true
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		defer response.Body.Close() //nolint:errcheck // only read
		if body, _ := io.ReadAll(response.Body); string(body) != "hello" {
			return fmt.Errorf("body = %q, want hello", body)
		}
		return nil
	})
	web, err = infras.Get(t.Context(), "web", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, "http://*.localhost"+strings.TrimPrefix(d.Gateway, "127.0.0.1"), web.Status.GatewayURL)
}
