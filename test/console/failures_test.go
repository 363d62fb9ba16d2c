//go:build e2e

package console

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// The API server stops and starts again. Meanwhile, the page must keep its rows, mark them as stale,
// disable its actions, and show one plain problem. Afterwards, the page must work without a reload.
func TestAPIRestart(t *testing.T) {
	address, err := testport.Free()
	require.NoError(t, err)
	o := testdev.Options{DataDir: t.TempDir(), Port: int(netip.MustParseAddrPort(address).Port())}
	e := startDev(t, o)
	e.infra("create", "web")
	e.open(e.dev.Kubeconfig)
	e.seeIn(state("web"), "Running")

	e.dev.Stop(t)
	e.seeIn("#connection", "Stale")
	e.seeIn("#stale", "stale")
	for _, name := range []string{"Stop web", "Terminal web"} {
		e.Wait(testbrowser.Control(name) + ".ariaDisabled === 'true'")
	}
	e.AuditLayouts("stale")
	e.Click("1 problem")
	e.Wait("document.querySelector('#stale').innerText.endsWith(': the API server is unavailable')")
	e.seeIn("#problems", "the API server is unavailable")
	e.Wait("document.querySelectorAll('#problems .callout').length === 1")
	require.NotRegexp(t, "dial tcp|https://|Unreadable", e.Text())
	e.AuditLayouts("outage")

	e.dev = startDev(t, o).dev
	e.seeIn("#connection", "Live")
	e.Wait("!document.querySelector('#problems [data-key=outage]')")
	e.Click("Guests")
	e.Click("Stop web")
	e.seeIn(state("web"), "Stopped")
}

// The server keeps its connections open, but stops answering. No watch fails, and the page must still notice.
func TestHungServerIsNotLive(t *testing.T) {
	e := startDev(t, testdev.Options{})
	f := e.startFront(nil)
	e.open(f.kubeconfig)
	f.onRead.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
		<-r.Context().Done()
		return true
	}))
	e.seeIn("#connection", "Stale")
	e.seeIn("#stale", "the API server has not answered in time")
	e.See("1 problem")

	f.onRead.Store(nil)
	e.seeIn("#connection", "Live")
	e.Wait("document.querySelector('#problem-line').hidden")
}

// The Log tab opens during an outage. The log must appear afterwards without a click, whether the page was stale or stayed live.
func TestLogRecoversFromAnOutage(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.create("web", "echo installed $((6 * 7))")
	f := e.startFront(nil)
	e.open(f.kubeconfig)
	e.Click("web")
	for _, outage := range []struct{ path, connection string }{{"/infras/web", "Live"}, {"/apis/", "Stale"}} {
		f.onRead.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
			fails := strings.Contains(r.URL.Path, outage.path)
			if fails {
				w.WriteHeader(http.StatusBadGateway)
			}
			return fails
		}))
		e.seeIn("#connection", outage.connection)
		e.Click("Log")
		e.seeIn("#log-status", "the API server is unavailable")
		f.onRead.Store(nil)
		e.seeIn("#log", "installed 42")
		e.seeIn("#log-status", "The log is complete")
		e.Click("Overview")
	}
}

// The server stops while the Log tab follows a script, which also stops the local guest. The whole log must appear once without a click.
func TestLogRecoversFromARestart(t *testing.T) {
	address, err := testport.Free()
	require.NoError(t, err)
	o := testdev.Options{DataDir: t.TempDir(), Port: int(netip.MustParseAddrPort(address).Port())}
	e := startDev(t, o)
	e.create("web", "echo first; sleep 600", "--wait=false")
	e.open(e.dev.Kubeconfig)
	e.Click("web")
	e.Click("Log")
	e.seeIn("#log", "first")
	e.dev.Stop(t)
	e.seeIn("#log-status", "Waiting to reconnect")

	e.dev = startDev(t, o).dev
	e.seeIn("#log-status", "The log is complete")
	e.seeIn("#log", "is not retried")
	require.Equal(t, 1, strings.Count(e.Text(), "first"))
}

// Writes get 403, 504 and 409. Each error must appear where the user has acted, and the guest must remain.
func TestRefusedWrites(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.infra("create", "web")
	f := e.startFront(nil)
	e.open(f.kubeconfig)

	f.onWrite.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
		r.Header.Set("Impersonate-User", "viewer") // The dev server allows this user nothing.
		return false
	}))
	e.Click("Stop web")
	e.seeIn("#notice", `User "viewer" cannot`)
	e.AuditLayouts("forbidden")
	e.Click("Terminal web")
	e.seeIn("#terminal-status", `User "viewer" cannot`)
	e.Click("Guests")
	e.Click("New guest")
	e.Fill("Name", "other"+testbrowser.Enter)
	e.seeIn("#new-error", `User "viewer" cannot`)

	f.onWrite.Store(new(func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusGatewayTimeout)
		return true
	}))
	e.Click("Guests")
	e.Click("Stop web")
	e.seeIn("#notice", "may have succeeded")

	// Another guest takes the name while the dialog is open.
	f.onWrite.Store(nil)
	e.Click("web")
	e.Click("Delete")
	e.Fill("Type web to confirm", "web")
	e.infra("delete", "web", "--yes")
	e.infra("create", "web")
	e.Type(testbrowser.Enter)
	e.seeIn("#dialog-error", "another guest has taken its name")
	e.Click("Cancel")
	e.Click("Guests")
	e.seeIn(state("web"), "Running")
}
