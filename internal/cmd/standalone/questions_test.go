package standalone

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// atTerminal runs a command whose input is a terminal at which the answers have been typed.
func (m *machine) atTerminal(answers string, args ...string) (string, error) {
	keyboard, terminal, err := pty.Open()
	require.NoError(m, err)
	m.Cleanup(func() { _, _ = keyboard.Close(), terminal.Close() })
	_, err = keyboard.WriteString(answers)
	require.NoError(m, err)
	var out testbinary.Buffer
	cmd := m.cli().newCommand()
	cmd.SetArgs(append(args, "--config", m.config))
	cmd.SetIn(terminal)
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	ctx, cancel := context.WithTimeout(m.Context(), testwait.Timeout)
	defer cancel()
	err = cmd.ExecuteContext(ctx)
	return out.String(), err
}

func TestSetupKeepsEarlierAnswersAndCanBeRepeated(t *testing.T) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_CA_BUNDLE"} {
		t.Setenv(name, "")
	}
	var logins testbinary.Buffer
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(&logins, r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusForbidden)
	}))
	defer bucket.Close()
	m, dir := newMachine(t), t.TempDir()
	args := []string{"setup", m.did(), "--request", "--data-dir", m.data, "--port", m.port, "--plc-url", m.pds.PLCURL, "--allow-private-addresses"}
	out, err := m.atTerminal(strings.Join([]string{
		bucket.URL, // No key is asked for an address without a bucket.
		bucket.URL + "/photos", "first-id", "the-secret", "", "second-id", "", dir,
		"", "wrong", "", "wrong", "wrong", m.pds.Accounts[0].Password, "n\n",
	}, "\n"), args...)
	require.NoError(t, err, out)
	require.Contains(t, logins.String(), "Credential=second-id/")
	require.NotContains(t, out, "the-secret")
	saved := m.read(m.config)
	require.Contains(t, saved, "backupDir: "+dir)

	kubeconfig := filepath.Join(m.home, ".kube", "config")
	for _, again := range [][]string{args, args[:2], args[:1]} {
		require.NoError(t, os.Remove(kubeconfig))
		out, err = m.atTerminal("n\n", again...)
		require.NoError(t, err, out)
		require.Contains(t, out, "Start the service now, and at every boot?")
		require.Equal(t, saved, m.read(m.config))
		require.FileExists(t, kubeconfig)
		require.Contains(t, out, "recovery-key export")
	}
}

// sudo-rs ignores --preserve-env without a list.
func TestAdviceForSudoNamesTheVariables(t *testing.T) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_CA_BUNDLE"} {
		t.Setenv(name, "")
	}
	s := &setup{backups: "https://s3.example.net/bucket", in: strings.NewReader("")}
	_, err := s.readBucket(t.Context())
	require.ErrorContains(t, err, "--preserve-env=AWS_ACCESS_KEY_ID,AWS_SECRET_ACCESS_KEY")
}
