package standalone

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestSetupChecksHTTPSBeforeItWrites(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	taken := m.takeHTTPSPort()
	for want, args := range map[string][]string{
		"add --request-from":             {"--https", "--offer"},
		"add --https":                    {"--request", "--acme-email=alice@example.com"},
		`--acme-email "alice"`:           {"--request", "--https", "--acme-email=alice"},
		`--acme-directory "http://acme"`: {"--request", "--https", "--acme-directory=http://acme"},
		fmt.Sprint("another program uses port ", m.https.Port): {"--request", "--https"},
	} {
		require.ErrorContains(t, m.setup(m.pds.Accounts[0].Password, args...), want)
	}
	require.NoError(t, taken.Close())
	require.ErrorContains(t, m.setup(m.pds.Accounts[0].Password, "--request", "--https", "--acme-directory=https://127.0.0.1:1"), "check the URL and the network")
	require.NoFileExists(t, m.config)
}

// takeHTTPSPort gives the machine two free ports for its gateway, and listens at one of them.
func (m *machine) takeHTTPSPort() net.Listener {
	for _, port := range []*int{&m.https.HTTPPort, &m.https.Port} {
		address, err := testport.Free()
		require.NoError(m, err)
		*port = int(netip.MustParseAddrPort(address).Port())
	}
	taken, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", m.https.Port))
	require.NoError(m, err)
	return taken
}

// Without the service, hosts would end its guests, so it must start although another program has taken a port.
func TestATakenHTTPSPortIsAProblem(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	taken := m.takeHTTPSPort()
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	https := fmt.Sprintf(", https: {directory: 'https://127.0.0.1:1', port: %d, httpPort: %d}", m.https.Port, m.https.HTTPPort)
	m.edit("request:", "gateway: {listen: '127.0.0.1:0'"+https+"}\nrequest:")
	reported := func() *v1alpha1.HTTPSStatus {
		repo, err := m.api.AtprotoRepos().Get(t.Context(), installation.RepoName, metav1.GetOptions{})
		require.NoError(t, err)
		return repo.Status.HTTPS
	}
	m.start()
	require.Contains(t, m.needsAttention(), fmt.Sprint("another program uses port ", m.https.Port))
	require.Eventually(t, func() bool { return reported() != nil }, testwait.Timeout, 10*time.Millisecond)
	require.Equal(t, v1alpha1.ReasonListenFailed, reported().Failures[0].Reason)

	m.stop()
	require.NoError(t, taken.Close())
	m.start()
	require.Contains(t, m.run("status"), "It serves HTTPS at")
	require.Eventually(t, func() bool { return len(reported().Failures) == 0 }, testwait.Timeout, 10*time.Millisecond)

	m.stop()
	m.edit(https, "")
	m.start()
	require.Eventually(t, func() bool { return reported() == nil }, testwait.Timeout, 10*time.Millisecond)
}

func TestSetupAsksAgainAfterASlip(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	keyboard, terminal, err := pty.Open()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = keyboard.Close(), terminal.Close() })
	backups := filepath.Join(t.TempDir(), "backups")
	_, err = keyboard.WriteString(strings.Join([]string{"htps://bucket", backups, "topic", "", "wrong", m.pds.Accounts[0].Password, "yse", "n", ""}, "\n"))
	require.NoError(t, err)
	var out testbinary.Buffer
	cmd := m.cli().newCommand()
	cmd.SetArgs([]string{"setup", m.did(), "--request", "--config", m.config, "--data-dir", m.data, "--port", m.port, "--plc-url", m.pds.PLCURL, "--allow-private-addresses"})
	cmd.SetIn(terminal)
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	require.NoError(t, cmd.ExecuteContext(t.Context()))
	require.Regexp(t, `(?s)must start with https://.*notifications is invalid.*refused the password.*Answer y or n.*Start the service:`, out.String())
	require.Contains(t, m.read(m.config), "backupDir: "+backups)
}
