//go:build e2e

package console

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A user who runs no command creates a guest with data and a check, exposes it, opens it, shares it,
// deletes it and undeletes it. The page that the user wrote in the terminal must return at the same name.
func TestGuestWithDataFromCreateToUndelete(t *testing.T) {
	address, err := testport.Free() // A local guest shares this machine's ports.
	require.NoError(t, err)
	_, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	e := startDev(t, testdev.Options{})
	e.open(e.dev.Kubeconfig)
	visit := func() {
		t.Helper()
		e.Click("web.localhost")
		site := e.Tab("web.localhost:")
		site.See("Written in the terminal")
		require.True(t, testbrowser.Eval[bool](site, "opener === null && document.referrer === '' && location.search === ''"))
		site.Open("about:blank") // The next visit must not find this tab.
		site.Close()
		e.Activate()
		require.NotContains(t, testbrowser.Eval[string](e.Page, "document.body.outerHTML"), "token=")
	}

	e.Click("New guest")
	e.Fill("Name", "web")
	e.Fill("Data directories", "/srv/www")
	e.Fill("Checks", port)
	e.Fill("Startup script", "#cloud-config\nbootcmd:\n- mkdir -p /srv/www\n- busybox httpd -h /srv/www -p "+address)
	e.Click("Create guest")
	e.seeIn("#notice", "--data /srv/www --check "+port)
	e.seeIn("#guest-state", "Running")
	e.See("1 passing")
	terminal := e.terminal()
	e.Type("echo Written in the terminal >/srv/www/index.html; echo exit=$?; exit\n")
	terminal.See("exit=0")
	e.Click("Backups")
	e.Click("Back up now")
	e.seeIn("#backup-tables", "Manual")

	e.Click("Overview")
	e.Click("Expose")
	e.Fill("Port", port)
	e.Click("Present the host as localhost")
	e.AuditLayouts("expose")
	e.Click("Expose")
	e.seeIn("#links", "private, as localhost")
	visit()

	e.Click("Share web.localhost")
	e.Fill("Name of the link", "alice"+testbrowser.Enter)
	e.seeIn("#notice", "token=")
	e.seeIn("#guest-tables", "alice")
	e.AuditLayouts("shared")
	friend := testbrowser.Start(t, testbrowser.Options{})
	friend.Open(testbrowser.Eval[string](e.Page, "document.querySelector('#notice a').href"))
	friend.See("Written in the terminal")
	e.Click("Revoke alice")
	e.Click("Revoke")
	e.seeIn("#notice", "was revoked")
	friend.Wait("window.refused || void fetch('/', {cache: 'no-store'}).then(r => window.refused = r.status === 401)")
	friend.Close()

	e.Click("Delete")
	e.Fill("Type web to confirm", "web"+testbrowser.Enter)
	e.See("You have no guests")
	e.Click("Undelete a guest")
	e.Click("Undelete web")
	e.Click("Undelete")
	e.seeIn("#notice", "The return of web")
	e.Click("Guests")
	e.seeIn(state("web"), "Running")
	visit()

	e.Click("web")
	e.See("1 passing", "/srv/www")
	e.Click("Remove web.localhost")
	e.Click("Remove")
	e.Wait("!document.querySelector('#links li')")
}

// A manifest declares a staged contract. The page must follow the edits of its description, and must request its guest.
func TestStagedGuestShowsItsDescriptionAndCanBeRequested(t *testing.T) {
	e := startDev(t, testdev.Options{})
	infras := e.dev.Client.SocialwebV1alpha1().Infras()
	_, err := infras.Create(t.Context(), &v1alpha1.Infra{
		ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec:       v1alpha1.InfraSpec{Description: "The first text", Contracts: []v1alpha1.Contract{{Name: "guest"}}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	e.open(e.dev.Kubeconfig)
	e.seeIn(state("web"), "Staged")
	e.seeIn("#guests", "The first text")
	_, err = infras.Patch(t.Context(), "web", types.MergePatchType, []byte(`{"spec":{"description":"An <b>edited</b> text"}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	e.seeIn("#guests", "An <b>edited</b> text")
	e.AuditLayouts("staged")

	e.Click("Request web")
	e.seeIn("#notice", "infra request web")
	e.seeIn(state("web"), "Running")
	e.infra("stage", "web", "--yes")
	e.Click("web")
	e.seeIn("#guest-state", "Staged")
	e.seeIn("#guest-tables", "An <b>edited</b> text")
	e.seeIn("#guest-disks", "Kept until")
	e.Click("Guests")
	e.Click("Request web")
	e.seeIn("#dialog-warning", "an empty disk")
	e.Click("Request")
	e.seeIn(state("web"), "Running")
}
