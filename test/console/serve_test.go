//go:build e2e

package console

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// A user with only a keyboard creates a guest, and starts a web server in its terminal. Open port
// must show that server's page. The user then stops and deletes the guest.
func TestServePage(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.open(e.dev.Kubeconfig)
	e.See("You have no guests")
	e.Press("New guest")
	e.Fill("Name", "web"+testbrowser.Enter)
	e.seeIn("#guest-state", "Running")
	infras := e.dev.Client.SocialwebV1alpha1().Infras()
	infra, err := infras.Get(t.Context(), "web", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, new(true), infra.Spec.Private)

	address, err := testport.Free() // A local guest shares this machine's ports.
	require.NoError(t, err)
	_, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	terminal := e.terminal()
	e.Type(`echo "<h1>Hello from $(hostname)</h1>" >index.html; busybox httpd -p ` + address + "; echo exit=$?\n")
	terminal.See("exit=0")
	e.leaveTerminal()

	e.Press("Overview")
	e.Press("Open port")
	e.Fill("Port", port+testbrowser.Enter)
	e.Press("http://")
	site := e.Tab(".localhost:")
	site.Wait(`document.querySelector('h1')?.innerText === 'Hello from web'`)
	site.Close()
	e.Activate()
	e.Audit("overview")

	e.Press("Stop")
	e.seeIn("#guest-state", "Stopped")
	e.Press("Delete")
	e.Fill("Type web to confirm", "wbe"+testbrowser.Enter)
	e.seeIn("#dialog-error", "does not match")
	e.Fill("Type web to confirm", "web"+testbrowser.Enter)
	e.See("You have no guests")
	_, err = infras.Get(t.Context(), "web", metav1.GetOptions{})
	require.True(t, apierrors.IsNotFound(err), "error = %v, want NotFound", err)
}
