//go:build e2e

package standalone

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// machine is a computer with its own network, configuration, /var/lib and home directory.
type machine struct {
	*testing.T
	pid, home string
	// profile runs before each script.
	profile string
	// The router translates the machine's private address to its public address (NAT).
	router *machine
	public string
}

// subnets counts the machines of all worlds, because the worlds share one network namespace.
var subnets atomic.Int32

// newMachine returns a machine at 192.168.1.2 behind a masquerading router.
func (w *world) newMachine(t *testing.T) *machine {
	t.Helper()
	n := subnets.Add(1)
	m := newNamespace(t)
	m.router, m.public = newNamespace(t), fmt.Sprintf("11.0.%d.2", n)
	sh(t, fmt.Sprintf(`ip link add isp%d type veth peer wan netns %s; ip address add 11.0.%[1]d.1/24 dev isp%[1]d; ip link set isp%[1]d up`, n, m.router.pid))
	m.router.run(fmt.Sprintf(`ip address add %s/24 dev wan; ip link set wan up; ip route add default via 11.0.%d.1
		ip link add lan type veth peer eth0 netns %s; ip address add 192.168.1.1/24 dev lan; ip link set lan up
		echo 1 >/proc/sys/net/ipv4/ip_forward; iptables -t nat -A POSTROUTING -o wan -j MASQUERADE`, m.public, n, m.pid))
	// Disable link-local IPv6 addresses. Such an address would appear a few seconds later, and
	// Chromium aborts its requests whenever an address changes.
	m.run(`ip link set eth0 addrgenmode none; ip address add 192.168.1.2/24 dev eth0; ip link set eth0 up; ip route add default via 192.168.1.1`)
	t.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(m.home, "service.log")); err == nil && t.Failed() {
			t.Logf("The service's log:\n%s", log)
		}
		m.powerOff()
	})
	return m
}

func newNamespace(t *testing.T) *machine {
	t.Helper()
	m := &machine{T: t, home: t.TempDir()}
	holder := exec.Command("unshare", "--net", "--mount", "sh", "-ec",
		`cd "$0"; mkdir .etc .lib; mount --bind .etc /etc/infra-apiserver; mount --bind .lib /var/lib; ip link set lo up; echo; exec sleep infinity`, m.home)
	out, err := holder.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, holder.Start())
	t.Cleanup(func() { _, _ = holder.Process.Kill(), holder.Wait() })
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	m.pid = strconv.Itoa(holder.Process.Pid)
	return m
}

// powerOff first disconnects the machine from the network, and then kills the machine's processes.
// Because of this order, peers never learn that the connections were closed. A killed process holds
// its locks and ports until its last thread has exited, so powerOff waits for that.
func (m *machine) powerOff() {
	m.run("ip link set eth0 down; rm -f service.log")
	for _, pid := range m.signalAll("KILL") {
		testwait.Until(m, "the exit of process "+pid, func() error {
			_, err := m.do(`! grep -qs '^State:.[^Z]' /proc/`+pid+`/task/*/status`, "")
			return err
		})
	}
}

// signalAll sends a signal to all processes of the machine, and returns their IDs.
func (m *machine) signalAll(signal string) []string {
	return strings.Fields(m.run(`for p in /proc/[0-9]*; do
			pid=${p#/proc/}
			if [ "$p/ns/net" -ef /proc/self/ns/net ] && [[ " $$ ` + m.pid + ` " != *" $pid "* ]] && kill -` + signal + ` "$pid" 2>/dev/null; then echo "$pid"; fi
		done`))
}

// useOwnDisk mounts a separate file system at /var/lib. The file system is just large enough for a
// ComputeOffer, and has no blocks reserved for root.
func (m *machine) useOwnDisk() {
	m.run(`truncate --size 14G .disk; mkfs.ext4 -q -m 0 .disk; mount -o loop .disk /var/lib; rmdir /var/lib/lost+found`)
}

// powerOn connects the machine again.
func (m *machine) powerOn() { m.run(`ip link set eth0 up; ip route add default via 192.168.1.1`) }

func (m *machine) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "--target", m.pid, "--net", "--mount", "--wd="+m.home, "bash", "-euo", "pipefail", "-c", m.profile+script)
	cmd.Env, cmd.WaitDelay = append(os.Environ(), "HOME="+m.home), time.Second
	return cmd
}

func (m *machine) do(script, stdin string) (string, error) {
	cmd := m.command(context.Background(), script)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

func (m *machine) run(script string) string {
	m.Helper()
	out, err := m.do(script, "")
	require.NoError(m, err)
	return out
}

// await repeats a script until the script succeeds and its output contains the string "want".
func (m *machine) await(script, want string) {
	m.Helper()
	testwait.Within(m, 5*time.Minute, want, func() error {
		out, err := m.do(script, "")
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("%s printed %q", script, out)
		}
		if err != nil {
			time.Sleep(time.Second) // each attempt starts several programs
		}
		return err
	})
}

func condition(object, kind string) string {
	return fmt.Sprintf(`kubectl get %s -o 'jsonpath={.status.conditions[?(@.type==%q)]}'`, object, kind)
}
