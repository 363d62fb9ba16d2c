package standalone

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/offerings"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

func TestAccountsChangeWithoutARestart(t *testing.T) {
	t.Parallel()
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
	require.NoError(t, atomicfile.WritePrivate(m.config, []byte("request: [")))
	require.Equal(t, "new\n", m.plugin("run", "-q", "--", "echo new"))
	require.NoError(t, atomicfile.WritePrivate(m.config, valid))
	m.run("offer-to", "--remove", m.did())
	m.awaitRequesters(0)
	require.Equal(t, "running\n", m.plugin("ssh", "web", "--", "echo running"))
}

// The service has neither an offer nor a contract, so only its configuration names the host.
func TestOffersListsTheConfiguredBidders(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request-from", m.did()+",vouched"))
	m.start()
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(m.home, ".kube", "config"))
	require.NoError(t, err)
	c, err := client.New(config)
	require.NoError(t, err)
	await := func(want ...string) {
		testwait.Until(t, "the bidders", func() error {
			got, err := offerings.Bidders(t.Context(), c, c)
			if err == nil && !slices.Equal(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return err
		})
	}
	await(m.did())
	m.run("request-from", "--remove", m.did())
	await()
}
