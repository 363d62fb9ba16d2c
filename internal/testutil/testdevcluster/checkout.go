// Package testdevcluster starts the program of `make run-cluster` and `make run-kcp` as an ordinary user.
package testdevcluster

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testtranscript"
)

// nobody is the user and the group to which root switches.
const nobody = 65534

// Checkout has the programs and the manifests of the project, in a directory that belongs to an ordinary user.
type Checkout struct {
	// Shell has the variables of the README's export line.
	testtranscript.Shell
	// DataDir is the data directory. Port is the port of the control plane, or 0 to omit that flag.
	DataDir string
	Port    int

	kind string
}

// NewCluster prepares `make run-cluster`.
func NewCluster(t testing.TB) *Checkout {
	t.Helper()
	dir := cmp.Or(os.Getenv("TEST_KUBERNETES_DIR"), "bin")
	return newCheckout(t, "cluster", filepath.Join(dir, "kube-apiserver"), filepath.Join(dir, "kube-controller-manager"))
}

// NewKCP prepares `make run-kcp`. It skips the test unless `make e2e-kcp` runs it.
func NewKCP(t testing.TB) *Checkout {
	t.Helper()
	if os.Getenv("TEST_KCP") == "" {
		t.Skip("This test requires a real kcp, which the project neither builds nor downloads. To run it, use make e2e-kcp.")
	}
	program, err := exec.LookPath("kcp")
	require.NoError(t, err)
	return newCheckout(t, "kcp", program)
}

func newCheckout(t testing.TB, kind string, programs ...string) *Checkout {
	t.Helper()
	testneed.UnprivilegedUserNamespaces(t)
	root, err := testkubectl.ModuleRoot()
	require.NoError(t, err)
	dir, err := os.MkdirTemp("", "a checkout") //nolint:usetesting // other users cannot enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })

	const copyFiles = `cp -r --parents artifacts hack/devcluster/manifests "$0"
		install -D -t "$0/bin" bin/{devcluster,infra-apiserver,infra-controller,infra-guest,kubectl,kubectl-infra} "$@"
		chmod -R a+rX "$0"`
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-ec", copyFiles, dir}, programs...)...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)

	c := &Checkout{kind: kind, DataDir: filepath.Join(dir, ".infra-"+kind), Port: FreePort(t)}
	c.Dir = dir
	c.Env = []string{"HOME=" + dir, "PATH=" + dir + "/bin:" + os.Getenv("PATH"), "KUBECONFIG=" + c.Kubeconfig(), testbinary.CoverageVariable()}
	if os.Geteuid() == 0 {
		require.NoError(t, os.Chown(dir, nobody, nobody))
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return c
}

// FreePort reserves a value for Port until the test ends. The ports that derive from it lie above the ephemeral ones.
func FreePort(t testing.TB) int {
	t.Helper()
	const first, count = 6100, 200
	for _, i := range rand.Perm(count) {
		claim, err := net.ListenPacket("udp4", fmt.Sprint("127.0.0.1:", first+i))
		if err == nil {
			t.Cleanup(func() { _ = claim.Close() })
			return first + i
		}
	}
	t.Fatal("all ports are reserved")
	return 0
}

// Kubeconfig returns the path that the line "ready" names.
func (c *Checkout) Kubeconfig() string { return filepath.Join(c.DataDir, "admin.kubeconfig") }

// Processes returns the command lines that name the checkout, by process ID. They belong to the children and the guests.
func (c *Checkout) Processes() map[int]string {
	found := map[int]string{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		line, _ := os.ReadFile("/proc/" + entry.Name() + "/cmdline")
		pid, err := strconv.Atoi(entry.Name())
		if err == nil && strings.Contains(string(line), c.Dir+"/") {
			found[pid] = strings.ReplaceAll(string(line), "\x00", " ")
		}
	}
	return found
}

// Server is one run of the program.
type Server struct {
	// Process receives the user's signals.
	Process *os.Process
	// Wait waits for the exit, and returns the error output.
	Wait func() (string, error)
}

// Start returns when the program has printed the line "ready". The end of the test stops it.
func (c *Checkout) Start(t testing.TB) Server {
	t.Helper()
	script := "exec bin/devcluster " + c.kind
	if c.Port != 0 {
		script += fmt.Sprint(" --port=", c.Port)
	}
	cmd := c.Command(context.WithoutCancel(t.Context()), script)
	var errorOutput strings.Builder
	cmd.Stderr = &errorOutput
	output, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	s := Server{Process: cmd.Process, Wait: sync.OnceValues(func() (string, error) {
		err := cmd.Wait()
		return errorOutput.String(), err
	})}
	t.Cleanup(func() {
		_ = s.Process.Signal(os.Interrupt)
		_, _ = s.Wait()
	})
	for lines := bufio.NewScanner(output); lines.Scan(); {
		t.Log(lines.Text())
		if strings.HasPrefix(lines.Text(), "ready") {
			require.Contains(t, lines.Text(), c.Kubeconfig())
			return s
		}
	}
	t.Fatal(s.Wait())
	return s
}
