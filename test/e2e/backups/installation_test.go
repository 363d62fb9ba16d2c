//go:build e2e

package backups

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// An installation consists of the processes and the store of one account.
type installation struct {
	*testkubectl.Kubectl
	t       *testing.T
	pds     *testpds.Server
	account testpds.Account
	// root is the module's root. The directory dir contains the store and the user's own files.
	root, dir string
	stops     []func()
	// settings contains further keys for a standalone service, each followed by a comma.
	settings string
}

func newInstallation(t *testing.T, pds *testpds.Server, account testpds.Account) *installation {
	root, err := testkubectl.ModuleRoot()
	require.NoError(t, err)
	i := &installation{t: t, pds: pds, account: account, root: root, dir: t.TempDir()}
	i.Kubectl = testkubectl.New(t, i.kubeconfig()).With(i.path())
	return i
}

func (i *installation) dataDir() string    { return filepath.Join(i.dir, "data") }
func (i *installation) kubeconfig() string { return filepath.Join(i.dataDir(), "admin.kubeconfig") }
func (i *installation) path() string {
	return "PATH=" + filepath.Join(i.root, "bin") + ":" + os.Getenv("PATH")
}

// write creates a file below the installation's directory, and returns the file's path.
func (i *installation) write(name, content string) string {
	path := filepath.Join(i.dir, name)
	require.NoError(i.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(i.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// startServer starts an API server without controllers.
func (i *installation) startServer() {
	i.awaitReady(i.spawn("infra-apiserver", "dev", "--controller=false", "--secure-port=0", "--data-dir="+i.dataDir(), "--pds="+i.pds.URL,
		"--plc-url="+i.pds.PLCURL, "--identifier="+i.account.DID, "--password-file="+i.write("password", i.account.Password)))
}

func (i *installation) startController(args ...string) {
	i.spawn("infra-controller", append([]string{"--kubeconfig=" + i.kubeconfig(), "--leader-elect=false", "--events=false", "-v=2",
		"--plc-url=" + i.pds.PLCURL, "--allow-private-pds", "--disable-public-jetstream"}, args...)...)
}

// startStandalone starts a service that requests guests from the given accounts. Its configuration
// does not mention backups.
func (i *installation) startStandalone(bidders []string) {
	address, err := testport.Free()
	require.NoError(i.t, err)
	_, port, _ := net.SplitHostPort(address)
	i.write("data/credentials/default/default/identifier", i.account.DID)
	i.write("data/credentials/default/default/password", i.account.Password)
	quoted := make([]string, len(bidders))
	for n, did := range bidders {
		quoted[n] = strconv.Quote(did)
	}
	config := fmt.Sprintf(`{%s account: %q, dataDir: %q, port: %s, plcURL: %q, allowPrivateAddresses: true, disablePublicJetstream: true, request: {bidders: [%s]}}`,
		i.settings, i.account.DID, i.dataDir(), port, i.pds.PLCURL, strings.Join(quoted, ", "))
	i.awaitReady(i.spawn("infra-apiserver", "standalone", "--config="+i.write("standalone.yaml", config)))
}

func (i *installation) awaitReady(out *testbinary.Buffer) {
	testwait.Until(i.t, "the server starts", func() error {
		if !strings.Contains(out.String(), "\nready") {
			return errors.New(out.String())
		}
		return nil
	})
}

func (i *installation) spawn(program string, args ...string) *testbinary.Buffer {
	out := &testbinary.Buffer{}
	cmd := exec.Command(filepath.Join(i.root, "bin", program), args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{i.path(), "HOME=" + i.dir}, out, out
	require.NoError(i.t, cmd.Start())
	kill := sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGKILL) // the process may have exited
		_ = cmd.Wait()                          // the error reports the signal
	})
	i.stops = append(i.stops, kill)
	i.t.Cleanup(func() {
		if kill(); i.t.Failed() {
			i.t.Logf("%s of %s:\n%s", program, i.account.Handle, out)
		}
	})
	return out
}

// crash kills the installation's processes. Its guests keep running.
func (i *installation) crash() {
	for _, stop := range slices.Backward(i.stops) {
		stop()
	}
}

// documented returns the shell blocks in a section of docs/recovery.md.
func (i *installation) documented(section string) (blocks []string) {
	i.t.Helper()
	page, err := os.ReadFile(filepath.Join(i.root, "docs", "recovery.md"))
	require.NoError(i.t, err)
	_, text, _ := strings.Cut(string(page), "\n## "+section+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, block[1])
	}
	require.NotEmpty(i.t, blocks, "no commands in section %q", section)
	return blocks
}

// shell runs commands in the installation's directory, and returns their output.
func (i *installation) shell(commands string) string {
	i.t.Helper()
	cmd := exec.CommandContext(i.t.Context(), "bash", "-ec", commands)
	cmd.Dir, cmd.Env = i.dir, []string{i.path(), "HOME=" + i.dir, "KUBECONFIG=" + i.kubeconfig()}
	out, err := cmd.CombinedOutput()
	require.NoError(i.t, err, "%s\n%s", commands, out)
	return string(out)
}

// get evaluates a JSONPath expression on an object or a list.
func (i *installation) get(object, path string) string {
	i.t.Helper()
	return i.Run(i.t, "get", object, "--ignore-not-found", "-o", "jsonpath={"+path+"}")
}

// await waits until a JSONPath expression has the wanted value.
func (i *installation) await(object, path, want string) {
	i.t.Helper()
	i.until(object+" "+path+" is "+want, func() error {
		if got := i.get(object, path); got != want {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// until waits for a condition. It logs the installation's objects if the condition stays false.
func (i *installation) until(what string, ok func() error) {
	i.t.Helper()
	defer func() {
		if i.t.Failed() {
			i.t.Log(i.Do(i.t, "", "get", "infras,computecontracts,manageddeployments", "-o", "yaml").Out)
		}
	}()
	testwait.Until(i.t, what, ok)
}

func reasonOf(condition string) string {
	return `.status.conditions[?(@.type=="` + condition + `")].reason`
}
