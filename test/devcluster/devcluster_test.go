//go:build e2e

package devcluster

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdevcluster"
	"socialweb.computer/infra-apiserver/internal/testutil/testtranscript"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

const readme = "../../README.md"

func TestCluster(t *testing.T) {
	c := testdevcluster.NewCluster(t)
	server := c.Start(t)
	testtranscript.Walkthrough(t, readme).Follow(t, c.Shell)
	rbac := testtranscript.Read(t, readme, "In a cluster, or behind kcp")
	rbac.After("kubectl create clusterrolebinding", "until kubectl auth can-i list infras -A --as=reader; do sleep 1; done").Follow(t, c.Shell)
	checkRestart(t, c, server)

	c.Port = testdevcluster.FreePort(t)
	server = c.Start(t)
	requireGuest(t, c)
	c.Run(t, "kubectl delete infra second")
	exited := watchExits(t, processIDs(c, server))
	sendSignal(t, c, " stop-guests-at-eof ", syscall.SIGSTOP)
	require.NoError(t, server.Process.Kill())
	require.Contains(t, c.Run(t, "! bin/devcluster cluster"), "data directory is in use", "the guests have not been stopped yet")
	sendSignal(t, c, " stop-guests-at-eof ", syscall.SIGCONT)
	testwait.Until(t, "the end of all processes", func() error {
		if left := c.Processes(); len(left) > 0 {
			return fmt.Errorf("%v", left)
		}
		return exited()
	})
	require.Contains(t, c.Run(t, "rm -r .infra-cluster/pds; ! bin/devcluster cluster"), "the accounts are lost")
}

func TestKCP(t *testing.T) {
	c := testdevcluster.NewKCP(t)
	server := c.Start(t)
	testtranscript.Walkthrough(t, readme).Follow(t, c.Shell)
	testtranscript.Read(t, "../../docs/kcp.md", "Try it on one machine").Follow(t, c.Shell)
	server = checkDeletionAcrossARestart(t, c, server)
	checkRestart(t, c, server)
	require.Contains(t, c.Run(t, "! bin/devcluster kcp --port=6500"), "kcp has stored the port")
}

// checkRestart stops the server with Ctrl-C, starts it again, and lets one of its programs crash.
func checkRestart(t *testing.T, c *testdevcluster.Checkout, server testdevcluster.Server) {
	t.Helper()
	c.Run(t, `kubectl infra create kept; kubectl infra ssh kept -- 'echo written >/root/file'`)
	requireOnlyLoopback(t, processIDs(c, server))
	kubeconfig := c.Run(t, `cat "$KUBECONFIG"`)
	require.NoError(t, server.Process.Signal(os.Interrupt))
	output, err := server.Wait()
	require.NoError(t, err, output)
	require.Empty(t, c.Processes())

	c.Port = 0
	server = c.Start(t)
	require.Equal(t, kubeconfig, c.Run(t, `cat "$KUBECONFIG"`))
	requireGuest(t, c)
	c.Run(t, "kubectl infra create second")

	sendSignal(t, c, "/bin/infra-controller ", syscall.SIGKILL)
	output, err = server.Wait()
	require.Error(t, err)
	require.Contains(t, output, "infra-controller has exited")
	require.Empty(t, c.Processes())
}

// processIDs returns the IDs of the server, its children and the guests.
func processIDs(c *testdevcluster.Checkout, server testdevcluster.Server) []int {
	return append(slices.Collect(maps.Keys(c.Processes())), server.Process.Pid)
}

// sendSignal signals the processes whose command line contains a text.
func sendSignal(t *testing.T, c *testdevcluster.Checkout, text string, signal syscall.Signal) {
	t.Helper()
	for pid, line := range c.Processes() {
		if strings.Contains(line, text) {
			require.NoError(t, syscall.Kill(pid, signal))
		}
	}
}

func requireGuest(t *testing.T, c *testdevcluster.Checkout) {
	t.Helper()
	testwait.Until(t, "the guest's file", func() error {
		out, _ := c.Command(t.Context(), "kubectl infra ssh kept -- cat /root/file").CombinedOutput()
		if string(out) != "written\n" {
			return errors.New(string(out))
		}
		return nil
	})
}

// requireOnlyLoopback checks the addresses on which processes listen for TCP.
func requireOnlyLoopback(t *testing.T, pids []int) {
	t.Helper()
	const listening, loopback = "0A", "0100007F:"
	sockets := map[string]bool{}
	for _, pid := range pids {
		descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, descriptor := range descriptors {
			target, _ := os.Readlink(descriptor)
			sockets[target] = true
		}
	}
	listeners := 0
	for _, table := range []string{"tcp", "tcp6"} {
		rows, _ := os.ReadFile("/proc/net/" + table) // A machine may lack IPv6.
		for row := range strings.Lines(string(rows)) {
			fields := strings.Fields(row)
			address, state, inode := fields[1], fields[3], fields[9]
			if state == listening && sockets["socket:["+inode+"]"] {
				require.Contains(t, address, loopback)
				listeners++
			}
		}
	}
	require.GreaterOrEqual(t, listeners, 4)
}

func TestMistakesAreRefusedBeforeTheStart(t *testing.T) {
	c := testdevcluster.NewCluster(t)
	taken, err := net.Listen("tcp4", fmt.Sprintf("127.0.0.1:%d1", c.Port))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, taken.Close()) })
	c.Run(t, "mkdir -p .infra/etcd")
	for flags, want := range map[string]string{
		"--port=8443":                 "--port 8443: use 1024 to 6552",
		"--data-dir=~/data":           "has not expanded the tilde",
		"--guests=qemu":               "unknown flag: --guests",
		"--data-dir=.infra":           "has files that make run-cluster has not written",
		"--kubernetes-dir=none":       "none/kube-",
		fmt.Sprint("--port=", c.Port): taken.Addr().String(),
	} {
		require.Contains(t, c.Run(t, "! bin/devcluster cluster "+flags), want)
	}
	require.Equal(t, "etcd\n", c.Run(t, "ls .infra"))
}
