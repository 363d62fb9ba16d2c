//go:build e2e

package guests

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// The requester has only the chart's roles. A user with the edit role exposes a guest's port, and
// the gateway must serve that port to the holder of the link.
func TestGatewayWithTheChartsRoles(t *testing.T) {
	t.Parallel()
	install(t)
	// A local guest shares the machine's loopback interface with this server.
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "hello "+r.Host) }))
	defer site.Close()
	_, port, err := net.SplitHostPort(site.Listener.Addr().String())
	require.NoError(t, err)
	name := plane.Infra(t, requested("web"))
	host := name + ".example.net"
	link, err := url.Parse(strings.TrimSpace(editor(t).Run(t, "infra", "expose", name, "web", port, "--host", host)))
	require.NoError(t, err)

	gateway := testhttp.Client{HTTP: http.DefaultClient, Server: "http://" + installations.gateway, Edit: func(r *http.Request) { r.Host = host }}
	harness.Eventually(t, func(ctx context.Context) error {
		page, err := gateway.Do(ctx, testhttp.Request{Path: "/", Header: testhttp.Headers("X-Infra-Token: " + link.Query().Get("token"))})
		if err == nil && string(page.Body) != "hello "+host {
			err = fmt.Errorf("got %d %q, want the guest's page", page.Status, page.Body)
		}
		return err
	})
	anonymous, err := gateway.Do(t.Context(), testhttp.Request{Path: "/"})
	require.NoError(t, err)
	require.NoError(t, anonymous.Want(http.StatusUnauthorized))
}

// The requester has only the chart's roles. A user with the edit role backs up a guest and rolls it
// back. The new guest must have the file as it was in the backup.
func TestBackupWithTheChartsRoles(t *testing.T) {
	t.Parallel()
	install(t)
	ed, name := editor(t), harness.Name(t)
	ed.Run(t, "infra", "create", name, "--data", "/srv/notes", "--timeout=3m")
	ed.Run(t, "infra", "ssh", name, "--", "echo kept >/srv/notes/file")
	ed.Run(t, "infra", "backup", name)
	id := contract(t, name, "guest", func(c *v1alpha1.ComputeContract) error {
		if c.Status.Data == nil || c.Status.Data.LastRequest == nil {
			return errors.New("the status reports no manual backup")
		}
		return nil
	}).Status.Data.LastRequest.BackupID
	ed.Run(t, "infra", "ssh", name, "--", "echo changed >/srv/notes/file")
	ed.Run(t, "infra", "restore", name, "--from", id)
	require.Equal(t, "kept", strings.TrimSpace(ed.Run(t, "infra", "ssh", name, "--", "cat /srv/notes/file")))
	ed.Run(t, "delete", "infra", name)
}
