package kubectlinfra

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// runOffline runs a command that requires no cluster.
func runOffline(t *testing.T, args ...string) result {
	t.Helper()
	var out, errOut strings.Builder
	code := Run(t.Context(), args, Streams{Out: &out, Err: &errOut})
	return result{out.String(), errOut.String(), code}
}

func TestHelpGroupsTheCommands(t *testing.T) {
	help := runOffline(t, "--help").out
	assert.Regexp(t, `\nBasic commands:\n  create .*\n  list .*\n  ssh .*\n  exec .*\n  delete .*\n  run `, help)
	assert.Regexp(t, `\nOther commands:\n  completion .*\n  help .*\n  options .*\n\n`, help, "add each new command to a group")
	for _, cmd := range newRoot(Streams{}).Commands() {
		listed := regexp.MustCompile(`(?m)^  `+cmd.Name()+`  `).FindAllString(help, -1)
		assert.Equal(t, !cmd.Hidden, len(listed) == 1, "%s is listed %d times", cmd.Name(), len(listed))
	}
}

// Every command must accept the global flags, but only the `options` command may list them in its
// help. No command may declare its own flag with the name of a global flag.
func TestGlobalFlags(t *testing.T) {
	root := newRoot(Streams{Out: io.Discard, Err: io.Discard})
	options := runOffline(t, "options").out
	var check func(cmd *cobra.Command, path ...string)
	check = func(cmd *cobra.Command, path ...string) {
		help := runOffline(t, append(path, "--help")...).out
		assert.Contains(t, help, "kubectl infra options", path)
		require.NoError(t, cmd.ParseFlags(nil))
		root.PersistentFlags().VisitAll(func(f *pflag.Flag) {
			listed := regexp.MustCompile(`(?m)^ +(-\w, )?--` + f.Name + ` `)
			assert.Regexp(t, listed, options)
			assert.Same(t, f, cmd.Flags().Lookup(f.Name), "%v must accept the global flag --%s", path, f.Name)
			assert.Equal(t, cmd.Name() == "options", listed.MatchString(help), "--%s in the help of %v", f.Name, path)
		})
		for _, sub := range cmd.Commands() {
			check(sub, append(path, sub.Name())...)
		}
	}
	check(root)
}

func TestOAuthClientAcceptsBothNamesOfTheKeyFlag(t *testing.T) {
	const id = "--client-id=https://client.invalid/client.json"
	key := filepath.Join(t.TempDir(), "client.key")
	current := runOffline(t, "oauth-client", id, "--oauth-client-key", key)
	require.Zero(t, current.code, current.err)
	require.FileExists(t, key)
	require.Equal(t, current, runOffline(t, "oauth-client", id, "--client-key", key))
}

// Depending on the other flags, --client-key specifies either the OAuth key or the TLS key. The key
// files in this test do not exist, so the error message shows which key the plugin tried to read.
func TestLoginClientKey(t *testing.T) {
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice"}})
	cluster := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(cluster.Close)
	dir := t.TempDir()
	kubeconfig := filepath.Join(dir, "kubeconfig")
	require.NoError(t, os.WriteFile(kubeconfig, nil, 0o600))
	login := []string{
		"login", pds.Accounts[0].DID, "--plc-url", pds.PLCURL, "--kubeconfig", kubeconfig, "--server", cluster.URL, "--insecure-skip-tls-verify", "--token=any",
	}
	const id, secret = "--client-id=https://client.invalid/client.json", "--secret=namespace/name"
	const usedForOAuth, usedForTLS = `oauth\.key.*kubectl infra oauth-client`, `unable to read client-key \S*tls\.key`
	oauthKey, tlsKey := filepath.Join(dir, "oauth.key"), filepath.Join(dir, "tls.key")
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"current name":     {[]string{secret, id, "--oauth-client-key", oauthKey}, usedForOAuth},
		"earlier name":     {[]string{secret, id, "--client-key", oauthKey}, usedForOAuth},
		"both keys":        {[]string{secret, id, "--oauth-client-key", oauthKey, "--client-certificate", kubeconfig, "--client-key", tlsKey}, usedForTLS},
		"no OAuth client":  {[]string{secret, "--client-certificate", kubeconfig, "--client-key", tlsKey}, usedForTLS},
		"no ID or cluster": {[]string{"--file", filepath.Join(dir, "session"), "--client-key", oauthKey}, "--client-id"},
	} {
		r := runOffline(t, slices.Concat(login, c.args)...)
		assert.Equal(t, 1, r.code, name)
		assert.Regexp(t, c.want, r.err, name)
	}
}
