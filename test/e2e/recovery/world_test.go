//go:build e2e

package recovery

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testinstallation"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/lexicons"
)

// installation consists of two parts: an API server that embeds etcd, and a controller process.
type installation struct {
	*testinstallation.Installation
	t           *testing.T
	controllers []string
}

func install(t *testing.T, pds *testpds.Server, controllers ...string) *installation {
	i := &installation{Installation: testinstallation.New(t, pds, pds.Accounts[0]), t: t, controllers: controllers}
	i.start()
	return i
}

func (i *installation) start() {
	i.StartServer()
	i.StartController(i.controllers...)
}

// offline stops the installation, calls the given function, and starts the installation again.
func (i *installation) offline(change func()) {
	i.Stop()
	change()
	i.start()
}

// follow runs the first commands in a section of the recovery pages and returns their output.
func (i *installation) follow(section string) string {
	i.t.Helper()
	return i.Shell(i.Documented(section)[0])
}

// obey runs the command of a problem, which starts with the given words, and waits until that problem has ended.
func (i *installation) obey(words string) {
	i.t.Helper()
	pattern := regexp.MustCompile(`(?m)^ +kubectl infra ` + words + `.*$`)
	await := func(printed bool) (command string) {
		i.Until(fmt.Sprintf("status prints %s: %t", words, printed), func() error {
			status := i.Do(i.t, "", "infra", "status").Out
			if command = pattern.FindString(status); status == "" || (command != "") != printed {
				return errors.New(status)
			}
			return nil
		})
		return command
	}
	i.Shell(await(true))
	await(false)
}

var reasonOf = testinstallation.ReasonOf

// request creates an Infra with one requested contract named "front".
func (i *installation) request(name, userData string) {
	i.t.Helper()
	i.RunIn(i.t, fmt.Sprintf(`{"apiVersion": "socialweb.computer/v1alpha1", "kind": "Infra", "metadata": {"name": %q},
		"spec": {"private": false, "contracts": [{"name": "front", "state": "Requested", "replace": "OnChange", "onPowerOff": "Release", "userData": %q}]}}`,
		name, "#!/bin/sh\n"+userData), "create", "-f", "-")
}

// world consists of a requester and a host. Each has an account on a separate instance of the
// reference PDS.
type world struct {
	t                     *testing.T
	requester, host       *installation
	requesterPDS, hostPDS *testpds.Server
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, hostPDS: testpds.StartReference(t, testpds.Options{Accounts: []string{"bob"}, RateLimits: true})}
	w.startPDS(t.TempDir())
	guests, tenant := t.TempDir(), w.requesterPDS.Accounts[0].DID
	t.Cleanup(func() { // Guests outlive their controller.
		provider, err := local.New(supervisor.Config{Dir: guests, Agent: "infra-guest", StopGuestsOnExit: true})
		require.NoError(t, err)
		require.NoError(t, provider.Close())
	})
	w.host = install(t, w.hostPDS, "--controllers=bidder,hosting", "--local-guests-dir="+guests, "--local-guests-for="+tenant)
	w.host.RunIn(t, fmt.Sprintf(`{"apiVersion": "hosting.socialweb.computer/v1alpha1", "kind": "ComputeOffer", "metadata": {"name": "local"},
		"spec": {"repoRef": {"name": "default"}, "provider": "local", "images": [{"name": "this-machine"}], "guestsPerRequester": 10, "requesters": [%q]}}`, tenant), "create", "-f", "-")
	w.requester = w.newRequester()
	return w
}

func (w *world) newRequester() *installation {
	return install(w.t, w.requesterPDS, "--controllers=deployments,requester", "--allow-private-guests", "--bidders="+w.hostPDS.Accounts[0].DID)
}

func (w *world) startPDS(dir string) {
	w.requesterPDS = testpds.StartReference(w.t, testpds.Options{DataDir: dir, PLCURL: w.hostPDS.PLCURL, RateLimits: true})
}

// pdsOffline stops the requester's PDS, calls the given function, and starts the PDS again.
func (w *world) pdsOffline(change func()) {
	w.requesterPDS.Kill()
	change()
	w.startPDS(w.requesterPDS.DataDir)
}

// account returns an atproto client for the requester's account.
func (w *world) account() *testpds.Client { return w.requesterPDS.Clients()["alice"] }

// guestsCreated returns the number of guests that the host has ever created. It counts the host's
// receipts, which outlive their guests.
func (w *world) guestsCreated() int {
	var page struct{ Records []any }
	require.NoError(w.t, w.hostPDS.Clients()["bob"].Query(w.t.Context(), "com.atproto.repo.listRecords",
		map[string][]string{"repo": {w.hostPDS.Accounts[0].DID}, "collection": {lexicons.MarketReceipt}}, &page))
	return len(page.Records)
}

// backUp copies a directory, and returns a function that restores the directory from that copy. No
// process may write to the directory during the copy.
func backUp(t *testing.T, dir string) (restore func()) {
	backup := filepath.Join(t.TempDir(), "backup")
	require.NoError(t, exec.Command("cp", "-a", dir, backup).Run())
	return func() {
		require.NoError(t, os.RemoveAll(dir))
		require.NoError(t, exec.Command("cp", "-a", backup, dir).Run())
	}
}
