//go:build e2e && helm

package guests

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

var outage = flag.Duration("outage", 30*time.Second, "How long kube-apiserver is unavailable in TestClusterOutage.")

// kube-apiserver is unavailable for several times the lease's duration. The leader must keep serving a
// site and both probes, and the same processes must provide a guest afterwards.
func TestClusterOutage(t *testing.T) {
	install(t)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") }))
	defer site.Close()
	_, port, err := net.SplitHostPort(site.Listener.Addr().String())
	require.NoError(t, err)
	name := plane.Infra(t, requested("web"))
	host := name + ".example.net"
	link, err := url.Parse(strings.TrimSpace(editor(t).Run(t, "infra", "expose", name, "web", port, "--host", host)))
	require.NoError(t, err)
	gateway := testhttp.Client{HTTP: http.DefaultClient, Server: "http://" + installations.gateway, Edit: func(r *http.Request) { r.Host = host }}
	serves := func(ctx context.Context) error {
		for _, probe := range []string{"/livez", "/readyz"} {
			if _, err := testhttp.GetOK(ctx, http.DefaultClient, "http://"+installations.health+probe); err != nil {
				return err
			}
		}
		page, err := gateway.Do(ctx, testhttp.Request{Path: "/", Header: testhttp.Headers("X-Infra-Token: " + link.Query().Get("token"))})
		if err == nil && string(page.Body) != "hello" {
			err = fmt.Errorf("got %d %q, want the guest's page", page.Status, page.Body)
		}
		return err
	}
	harness.Eventually(t, serves)

	for how, signal := range map[string]syscall.Signal{"hung": syscall.SIGSTOP, "stopped": syscall.SIGKILL} {
		t.Run(how, func(t *testing.T) {
			marks := map[string]int{"requester": plane.Mark(t, "requester"), "provider": plane.Mark(t, "provider")}
			plane.APIServer.Signal(signal)
			var failure error
			for end := time.Now().Add(*outage); failure == nil && time.Now().Before(end); time.Sleep(time.Second / 2) {
				failure = serves(t.Context())
			}
			plane.RestartAPIServer(t)
			require.NoError(t, failure)
			held(t, plane.Infra(t, requested("web")), "web")
			require.NoError(t, serves(t.Context()))
			for controller, mark := range marks {
				require.Contains(t, plane.Log(t, controller)[mark:], "The lease was lost, and the controllers have stopped")
			}
		})
	}
}

// The chart's edit role is sufficient by itself. A user who may not watch can also wait for a guest.
func TestClusterRoleForEditorsWorksAlone(t *testing.T) {
	t.Parallel()
	install(t)
	admin, user, blind := plane.Kubectl(t), harness.Name(t), harness.Name(t)
	admin.Run(t, "create", "clusterrolebinding", user, "--clusterrole=infra-apiserver:edit", "--user="+user)
	admin.Run(t, "create", "clusterrole", blind, "--verb=create,get", "--resource=infras,ephemeralinfras")
	admin.Run(t, "create", "clusterrolebinding", blind, "--clusterrole="+blind, "--user="+blind)
	k := plugin(t, plane.KubectlAs(t, user))
	k.Run(t, "infra", "create", user, "--timeout=3m")
	k.Run(t, "infra", "ssh", user, "--", "true")

	require.Contains(t, plugin(t, plane.KubectlAs(t, blind)).Run(t, "infra", "create", blind, "--timeout=3m"), "created")
	k.Run(t, "delete", "infra", user, blind, "--ignore-not-found")
}
