//go:build e2e

package backups

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testinstallation"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// An installation consists of the processes and the store of one account.
type installation struct {
	*testinstallation.Installation
	t *testing.T
	// settings contains further keys for a standalone service, each followed by a comma.
	settings string
}

func newInstallation(t *testing.T, pds *testpds.Server, account testpds.Account) *installation {
	return &installation{Installation: testinstallation.New(t, pds, account), t: t}
}

// startStandalone starts a service that requests guests from the given accounts. Its configuration
// does not mention backups.
func (i *installation) startStandalone(bidders []string) {
	address, err := testport.Free()
	require.NoError(i.t, err)
	_, port, _ := net.SplitHostPort(address)
	i.WriteFile("data/credentials/default/default/identifier", i.Account.DID)
	i.WriteFile("data/credentials/default/default/password", i.Account.Password)
	quoted := make([]string, len(bidders))
	for n, did := range bidders {
		quoted[n] = strconv.Quote(did)
	}
	config := fmt.Sprintf(`{%s account: %q, dataDir: %q, port: %s, plcURL: %q, allowPrivateAddresses: true, disablePublicJetstream: true, request: {bidders: [%s]}}`,
		i.settings, i.Account.DID, i.DataDir(), port, i.PDS.PLCURL, strings.Join(quoted, ", "))
	i.AwaitReady(i.Spawn("infra-apiserver", "standalone", "--config="+i.WriteFile("standalone.yaml", config)))
}

// documented returns the shell blocks in a section of docs/recovery.md.
func (i *installation) documented(section string) (blocks []string) {
	i.t.Helper()
	page, err := os.ReadFile(filepath.Join(i.Root, "docs", "recovery.md"))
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
	cmd.Dir, cmd.Env = i.Dir, []string{i.PathVariable(), "HOME=" + i.Dir, "KUBECONFIG=" + i.Kubeconfig()}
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
