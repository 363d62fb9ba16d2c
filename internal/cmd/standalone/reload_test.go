package standalone

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/installation"
)

func TestAccountsChangeWithoutARestart(t *testing.T) {
	m := newMachine(t)
	m.setUpWithLocalGuests("--request")
	m.run("offer-to", "--remove", m.did())
	m.start()
	m.request("web", nil)
	m.awaitTree("web", "no bidders are allowed")
	require.NotContains(t, m.run("request-from", m.did()), "restart")
	m.awaitTree("web", "it has not bid")
	require.NotContains(t, m.run("offer-to", m.did()), "restart")
	m.awaitGuest("web")

	// The service keeps working while its configuration file contains a typo. After the typo is
	// corrected, changes to the file take effect again.
	valid, err := os.ReadFile(m.config)
	require.NoError(t, err)
	require.NoError(t, installation.WritePrivate(m.config, []byte("request: [")))
	require.Equal(t, "new\n", m.plugin("run", "-q", "--", "echo new"))
	require.NoError(t, installation.WritePrivate(m.config, valid))
	m.run("offer-to", "--remove", m.did())
	m.awaitRequesters(0)
	require.Equal(t, "running\n", m.plugin("ssh", "web", "--", "echo running"))
}
