//go:build e2e

package install

import (
	"net/http"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// gateway adds the gateway's component to the installation, and routes a name to a contract that has no
// guest. The controller's pods must learn the route with their own role, and answer through the Service.
func (n *node) gateway(checkout string) {
	n.Helper()
	n.shell(checkout, `echo 'components: [../../artifacts/deploy/components/gateway]' >>deploy/mine/kustomization.yaml
		kubectl apply --server-side -k deploy/mine
		kubectl -n infra-system rollout status deployment/infra-controller --timeout=5m
		kubectl patch infra hello --type=merge -p '{"spec": {"contracts": [{"name": "web"}],
			"routes": [{"host": "app.example.net", "contract": "web", "port": 8080}]}}'`)
	service, err := n.cluster.CoreV1().Services(namespace).Get(n.Context(), "infra-gateway", metav1.GetOptions{})
	require.NoError(n, err)
	// Each request uses a new connection, so the Service can choose any replica.
	direct := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for host, want := range map[string]int{"app.example.net": http.StatusUnauthorized, "other.example.net": http.StatusNotFound} {
		gateway := testhttp.Client{HTTP: direct, Server: "http://" + service.Spec.ClusterIP, Edit: func(r *http.Request) { r.Host = host }}
		testwait.Until(n, "the gateway's answer for "+host, func() error {
			answer, err := gateway.Do(n.Context(), testhttp.Request{Path: "/"})
			if err != nil {
				return err
			}
			return answer.Want(want)
		})
	}
}
