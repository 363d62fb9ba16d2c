//go:build e2e

package standalone

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// strangersTraffic is the rate of firehose traffic that unrelated accounts cause, in bytes per
// second. The value matches one of Bluesky's PDSes.
const strangersTraffic = 40_000

// relay is Debian's sshd with its stock configuration.
type relay struct {
	*testing.T
	sshd *exec.Cmd
}

// relayBlock matches the commands that prepare a relay.
var relayBlock = regexp.MustCompile(`(?s)\$\(command -v sudo\).*?\nEND\n`)

func newRelay(t *testing.T) *relay {
	sh(t, `rm -f /etc/ssh/sshd_config.d/*; mkdir -p /run/sshd; ssh-keygen -A
		useradd --defaults --base-dir /run; mount -t tmpfs tmpfs /var/log`)
	r := &relay{T: t}
	r.start()
	t.Cleanup(r.stop)
	return r
}

// paste runs the relayBlock in the text, and restarts sshd.
func (r *relay) paste(text string) {
	r.stop()
	require.Contains(r, sh(r.T, relayBlock.FindString(text)), "The relay is ready")
	r.start()
}

func (r *relay) start() {
	// Run sshd in its own PID namespace. Killing sshd then also ends all SSH sessions, as a reboot
	// would.
	r.sshd = exec.Command("unshare", "--pid", "--fork", "--kill-child", "/usr/sbin/sshd", "-D", "-o", "ListenAddress="+relayAddress, "-o", "PidFile=none")
	require.NoError(r, r.sshd.Start())
	testwait.Until(r, "the relay", func() error {
		conn, err := net.Dial("tcp", relayAddress+":22")
		if err == nil {
			err = conn.Close()
		}
		return err
	})
}

func (r *relay) stop() {
	_, _ = r.sshd.Process.Kill(), r.sshd.Wait()
	testwait.Until(r, "the end of the relay's listeners", func() error {
		if out := sh(r.T, "ss -Hltn src 0.0.0.0 or src "+relayAddress); out != "" {
			return fmt.Errorf("still listening: %s", out)
		}
		return nil
	})
}

// testTutorial runs the commands in docs/tutorial.md. The accounts already have many posts, and an
// unrelated account keeps posting to the PDS. The test then checks that the system recovers when
// the relay or the host fails.
func testTutorial(t *testing.T, w *world) {
	page := strings.NewReplacer("alice.example.com", "alice.test", "bob.example.com", "bob.test").Replace(w.page(t, "tutorial.md"))
	// Use a local image, because the default image would have to be downloaded from the real
	// internet.
	page = strings.Replace(page, " --offer-to ", " --image "+filepath.Join(w.root, "bin", "machine")+" --offer-to ", 1)
	commands := commandsIn(page)
	require.Less(t, slices.IndexFunc(commands, func(c command) bool { return c.line == "kubectl-infra run" }), 5, "the first shell takes more than five commands")
	alice, bob := w.newMachine(t), w.newMachine(t)
	bob.useOwnDisk()
	clients := w.pds.Clients()
	clients["alice"].Post(t, 400)
	clients["bob"].Post(t, 400)
	stopStranger := clients["stranger1"].KeepPosting(t, strangersTraffic)

	bob.run(`ssh-keygen -q -t ed25519 -N "" -f relay-key`)
	r := newRelay(t)
	refuses := func(command, want string) string {
		t.Helper()
		out, err := bob.do(command, w.account("bob").Password)
		require.ErrorContains(t, err, want)
		require.Empty(t, bob.run("find /etc/infra-apiserver /var/lib -mindepth 1"), "setup left files behind")
		return out
	}
	setup := commands[0].line
	refuses(strings.Replace(setup, "alice.test", "alcie.test", 1), `--offer-to "alcie.test": no account has this handle`)
	refuses(regexp.MustCompile(`--relay(-key)? \S+`).ReplaceAllString(setup, ""), "no public IPv4 address")
	// Bob pastes the page's block. After the relay has lost its configuration, he pastes the block that setup prints.
	require.Regexp(t, relayBlock, refuses(setup, "refused the key"))
	r.paste(strings.Replace(w.page(t, "hosting.md"), "THE LINE IN relay-key.pub\n", bob.run("cat relay-key.pub"), 1))
	r.stop()
	sh(t, "rm /etc/ssh/sshd_config.d/*")
	r.start()
	r.paste(refuses(setup, "set GatewayPorts"))

	for _, c := range commands {
		m := map[string]*machine{"alice": alice, "bob": bob}[c.user]
		if c.line == "kubectl-infra run" {
			out, err := m.do(withoutKubectl+c.line, "uname -r\n")
			require.NoError(t, err)
			require.Contains(t, out, "-cloud-amd64\n", "the shell did not run on the machine's kernel")
			bob.await("kubectl get mdep", "No resources found")
			continue
		}
		c.run(m, w.account(c.user).Password)
	}
	require.NotContains(t, alice.run(withoutKubectl+"kubectl-infra list"), "Running")
	bob.await(withoutKubectl+"kubectl-infra host", "KEPT DISK")
	bob.await("kubectl get mdep", "No resources found")

	request := func(name string) {
		alice.run(`kubectl create -f - <<<'{"apiVersion": "socialweb.computer/v1alpha1", "kind": "Infra", "metadata": {"name": "` + name +
			`"}, "spec": {"private": true, "contracts": [{"name": "main", "state": "Requested", "resources": {"memory": "256Mi", "storage": "1Gi"}}]}}'`)
	}
	request("web")
	alice.await(`kubectl infra ssh web -- 'echo kept >file; sync; cat file'`, "kept")
	alice.await("kubectl get cc", "bob.test")
	bob.await("kubectl get mdep -o wide", "alice.test")
	port := bob.run(`kubectl get mdep -o 'jsonpath={.items[0].status.guests[0].endpoints[0].port}'`)
	_, err := alice.do("timeout 5 bash -c '</dev/tcp/"+bob.public+"/"+port+"'", "")
	require.ErrorContains(t, err, "refused", "the guest is reachable without the relay")
	require.Contains(t, alice.run("kubectl infra ssh web -- 'echo $SSH_CONNECTION'"), alice.public+" ", "the guest does not see its client's address")
	bob.await(condition("atprotorepo/default", "Streaming"), "Polling")
	testwait.Until(t, "the host's connection to the Jetstream", func() error {
		if _, found := w.jetstreamClients.Load(bob.public); !found {
			return errors.New("the host has not connected")
		}
		return nil
	})

	// Switch to a second posting account, because the first has used much of its rate limit.
	stopStranger()
	clients["stranger2"].KeepPosting(t, strangersTraffic)
	survivesOrdinaryLife(alice, bob)

	// Stop the relay. The host must not bid while the relay is down. Before the relay restarts,
	// another program takes the guest's port.
	r.stop()
	bob.await(condition("computeoffer/standalone", "Ready"), "RelayUnavailable")
	request("later")
	alice.await("kubectl infra tree later", "it has not bid")
	squatter, err := net.Listen("tcp4", "0.0.0.0:"+port)
	require.NoError(t, err)
	r.start()
	bob.await(condition("computeoffer/standalone", "Ready"), "RelayPortTaken")
	require.NoError(t, squatter.Close())
	alice.await("kubectl infra ssh web -- cat file", "kept")
	alice.await("kubectl get infra later", "Deployed")
	alice.run("kubectl delete infra later")

	// The host loses power. When the host returns, the relay is still holding the guest's port for
	// the old connection. The guest must become reachable anyway.
	bob.powerOff()
	bob.powerOn()
	bob.run("systemctl start infra-apiserver")
	alice.await("kubectl infra ssh web -- cat file", "kept")
	alice.run("kubectl delete infra web")
	testwait.Until(t, "the relay releases the port", func() error {
		listener, err := net.Listen("tcp4", "0.0.0.0:"+port)
		if err == nil {
			err = listener.Close()
		}
		return err
	})
}
