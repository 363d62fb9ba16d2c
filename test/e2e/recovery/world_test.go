//go:build e2e

package recovery

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

// installation consists of two parts: an API server that embeds etcd, and a controller process.
type installation struct {
	*testkubectl.Kubectl
	t           *testing.T
	root, dir   string
	pds         *testpds.Server
	controllers []string
	stops       []func()
}

func install(t *testing.T, pds *testpds.Server, controllers ...string) *installation {
	root, err := testkubectl.ModuleRoot()
	require.NoError(t, err)
	i := &installation{t: t, root: root, dir: t.TempDir(), pds: pds, controllers: controllers}
	require.NoError(t, os.WriteFile(filepath.Join(i.dir, "password"), []byte(pds.Accounts[0].Password), 0o600))
	i.Kubectl = testkubectl.New(t, i.kubeconfig()).With(i.path())
	i.start()
	return i
}

func (i *installation) store() string      { return filepath.Join(i.dir, "data") }
func (i *installation) kubeconfig() string { return filepath.Join(i.store(), "admin.kubeconfig") }
func (i *installation) path() string {
	return "PATH=" + filepath.Join(i.root, "bin") + ":" + os.Getenv("PATH")
}

func (i *installation) start() {
	out := i.spawn("infra-apiserver", "dev", "--controller=false", "--secure-port=0", "--data-dir="+i.store(), "--pds="+i.pds.URL,
		"--plc-url="+i.pds.PLCURL, "--identifier="+i.pds.Accounts[0].DID, "--password-file="+filepath.Join(i.dir, "password"))
	testwait.Until(i.t, "the server starts", func() error {
		if !strings.Contains(out.String(), "\nready") {
			return errors.New(out.String())
		}
		return nil
	})
	i.spawn("infra-controller", append([]string{"--kubeconfig=" + i.kubeconfig(), "--leader-elect=false", "--events=false", "-v=2",
		"--plc-url=" + i.pds.PLCURL, "--allow-private-pds"}, i.controllers...)...)
}

func (i *installation) spawn(program string, args ...string) *testbinary.Buffer {
	out := &testbinary.Buffer{}
	cmd := exec.Command(filepath.Join(i.root, "bin", program), args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), i.path()), out, out
	require.NoError(i.t, cmd.Start())
	stop := sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // Wait reports a process that has already exited.
		if err := cmd.Wait(); err != nil || i.t.Failed() {
			i.t.Logf("%s in %s: %v\n%s", program, i.dir, err, out)
		}
	})
	i.stops = append(i.stops, stop)
	i.t.Cleanup(stop)
	return out
}

// offline stops the installation, calls the given function, and starts the installation again.
func (i *installation) offline(change func()) {
	for _, stop := range slices.Backward(i.stops) {
		stop()
	}
	change()
	i.start()
}

// follow runs the commands in a section of docs/recovery.md and returns their output.
func (i *installation) follow(section string) string {
	i.t.Helper()
	page, err := os.ReadFile(filepath.Join(i.root, "docs", "recovery.md"))
	require.NoError(i.t, err)
	block := regexp.MustCompile("(?s)\n## " + section + "\n[^#]*?```sh\n(.*?)```").FindSubmatch(page)
	require.NotNil(i.t, block, "no commands in section %q", section)
	cmd := exec.CommandContext(i.t.Context(), "bash", "-ec", string(block[1]))
	cmd.Dir, cmd.Env = i.dir, []string{i.path(), "HOME=" + i.dir, "KUBECONFIG=" + i.kubeconfig()}
	out, err := cmd.CombinedOutput()
	require.NoError(i.t, err, "%s", out)
	return string(out)
}

// await evaluates a JSONPath expression on an object, and waits until the result equals want.
func (i *installation) await(object, path, want string) {
	i.t.Helper()
	testwait.Until(i.t, object+" "+path+" is "+want, func() error {
		if result := i.Do(i.t, "", "get", object, "--ignore-not-found", "-o", "jsonpath={"+path+"}"); result.Code != 0 || result.Out != want {
			return fmt.Errorf("got %+v from %+v", result, i.Do(i.t, "", "get", object, "-o", "yaml"))
		}
		return nil
	})
}

func reasonOf(condition string) string {
	return `.status.conditions[?(@.type=="` + condition + `")].reason`
}

// request creates an Infra with one requested contract named "front".
func (i *installation) request(name, userData string) {
	i.t.Helper()
	i.RunIn(i.t, fmt.Sprintf(`{"apiVersion": "socialweb.computer/v1alpha1", "kind": "Infra", "metadata": {"name": %q},
		"spec": {"contracts": [{"name": "front", "state": "Requested", "replace": "OnChange", "userData": %q}]}}`, name, "#!/bin/sh\n"+userData), "create", "-f", "-")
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
