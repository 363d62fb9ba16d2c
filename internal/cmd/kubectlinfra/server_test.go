package kubectlinfra

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testsshd"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// laptop is a workstation without a kubeconfig, whose INFRA_SERVER names a real sshd.
type laptop struct {
	*workstation
	sshd *testsshd.Server
}

// noisyStart is a start file that prints to both streams, without a final newline.
const noisyStart = `printf 'Welcome\n\033[1mkubectl-infra is installed'; echo 'stty: not a tty' >&2`

func newLaptop(t *testing.T) laptop {
	l := laptop{newWorkstation(t), testsshd.Start(t, 0)}
	// The path of a socket must be short.
	temp, err := os.MkdirTemp("/tmp", "a %h $x-") //nolint:usetesting // see above
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.Remove(temp), "the commands must leave no files") })
	l.env = append(l.env, "TMPDIR="+temp, serverVariable+"=ssh://server")
	l.write(t, ".ssh/config", l.sshd.ClientConfig+" RequestTTY force\n RemoteCommand tmux\nHost * !server\n ProxyCommand false\n")
	require.NoError(t, os.Symlink(filepath.Join(l.home, "bin", "kubectl-infra"), filepath.Join(l.sshd.Home, "bin", "kubectl-infra")))
	l.setStart(t, noisyStart)
	return l
}

func (l laptop) setStart(t *testing.T, script string) {
	require.NoError(t, os.WriteFile(filepath.Join(l.sshd.Home, ".start"), []byte(script), 0o600))
}

// start runs the plugin in its own process group, as a shell does.
func (l laptop) start(t *testing.T, args string) (*exec.Cmd, func(want string)) {
	var out testbinary.Buffer
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec kubectl-infra "+args)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = l.env, &out, &out, &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return cmd, func(want string) {
		testwait.Until(t, want, func() error {
			if !strings.Contains(out.String(), want) {
				return errors.New(out.String())
			}
			return nil
		})
	}
}

func TestOneSSHAddressCarriesEverything(t *testing.T) {
	t.Parallel()
	l := newLaptop(t)
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	l.run(t, `install -D "$1" "$2/.local/state/infra-apiserver/admin.kubeconfig"; head -c 20000000 /dev/urandom >file`, p.Kubeconfig, l.sshd.Home)
	for _, c := range []struct {
		script, want string
		logins       int32
	}{
		{"kubectl-infra create web -q", "created", 1},
		{"INFRA_SERVER=ssh://other kubectl-infra list --server ssh://server/", "web", 1},
		{"kubectl-infra status web", "", 1},
		{"kubectl-infra exec web -- sh -c 'exit 7' || echo code $?", "code 7", 1},
		{"kubectl-infra scp file web:/root/file", "", 1},
		{"kubectl-infra exec web -- cat /root/file | cmp - file", "", 1},
		{"kubectl-infra ssh-config", "the guests of ssh://server", 0},
		{"unset INFRA_SERVER; ssh web.infra cat <file | cmp - file", "", 2},
		{`kubectl-infra list --kubeconfig "$1"`, "web", 0},
		{`KUBECONFIG=$1 kubectl-infra list --context infra-dev`, "web", 0},
	} {
		require.Contains(t, l.run(t, c.script, p.Kubeconfig), c.want, c.script)
		require.Equal(t, c.logins, l.sshd.Connections.Swap(0), c.script)
	}
	t.Run("Ctrl-C leaves the connection for the cleanup", func(t *testing.T) {
		cmd, await := l.start(t, "run -- 'echo in-the-guest; sleep 600'")
		await("in-the-guest")
		require.NoError(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGINT))
		require.EqualError(t, cmd.Wait(), "exit status 130")
		left, err := p.Client.SocialwebV1alpha1().EphemeralInfras().List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		require.False(t, slices.ContainsFunc(left.Items, func(e v1alpha1.EphemeralInfra) bool { return e.DeletionTimestamp == nil }))
		require.EqualValues(t, 1, l.sshd.Connections.Swap(0))
	})
	t.Run("a slow login adds no output to a script", func(t *testing.T) {
		l.setStart(t, noisyStart+"; /bin/sleep 4")
		defer l.setStart(t, noisyStart)
		require.Contains(t, l.run(t, "kubectl-infra list"), "web")
		require.EqualValues(t, 1, l.sshd.Connections.Swap(0))
	})
	t.Run("a watch outlasts its connection", func(t *testing.T) {
		_, await := l.start(t, "list --watch")
		await("web")
		l.sshd.Disconnect()
		p.create(t, "later", contracts("one")...)
		await("later")
		require.EqualValues(t, 2, l.sshd.Connections.Swap(0))
	})
}

func TestEachFailureOnTheWayNamesItsStep(t *testing.T) {
	t.Parallel()
	l := newLaptop(t)
	closed, err := testport.Free()
	require.NoError(t, err)
	l.write(t, "stopped", "{clusters: [{name: a, cluster: {server: 'https://"+closed+"'}}], contexts: [{name: infra-dev, context: {cluster: a}}]}")
	stopped := "export KUBECONFIG=" + printable.ShellQuote(filepath.Join(l.home, "stopped"))
	for start, want := range map[string]string{
		"PATH=/missing": "the plugin on server has not started: kubectl-infra is not on the PATH",
		"SSH_ORIGINAL_COMMAND='kubectl-infra unknown'":                       "the plugin on server has not started: if it is older than this one, upgrade",
		`SSH_ORIGINAL_COMMAND="$SSH_ORIGINAL_COMMAND --kubeconfig=/missing"`: "the plugin on server has no kubeconfig",
		stopped: "the service on server does not answer",
	} {
		l.setStart(t, noisyStart+"; "+start)
		for _, command := range []string{"list", "status"} {
			l.fails(t, 1, "error: "+want, "kubectl-infra "+command)
			require.EqualValues(t, 1, l.sshd.Connections.Swap(0), want)
		}
	}
	l.setStart(t, stopped)
	l.fails(t, 1, "server cannot connect to the guest: dial tcp "+closed, "kubectl-infra ssh-proxy "+closed+" ssh://server")
	l.fails(t, 1, "invalid INFRA_SERVER: use the form ssh://USER@HOST", "INFRA_SERVER=alice@server kubectl-infra list")
	l.fails(t, 1, "invalid --server: use the form ssh://USER@HOST", "kubectl-infra list --server alice@server")
	l.fails(t, 1, "remove the flags that select a kubeconfig", "kubectl-infra list --server ssh://server --context other")
	require.NoError(t, os.Remove(filepath.Join(l.sshd.Home, "known_hosts")))
	require.Regexp(t, `^error: the SSH connection to server has failed: .*\nHost key verification failed`, l.do(t.Context(), "kubectl-infra list").err)
}
