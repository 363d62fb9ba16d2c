// Package testinstallation runs the programs in bin as the installation of one account.
package testinstallation

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// An Installation consists of the processes and the store of one account.
type Installation struct {
	*testkubectl.Kubectl
	PDS     *testpds.Server
	Account testpds.Account
	// Root is the module's root. Dir contains the store and the user's own files.
	Root, Dir string

	t     testing.TB
	stops []func(syscall.Signal)
}

// New returns an installation without processes. The processes that it starts end with the test.
func New(t testing.TB, pds *testpds.Server, account testpds.Account) *Installation {
	root, err := testkubectl.ModuleRoot()
	require.NoError(t, err)
	i := &Installation{t: t, PDS: pds, Account: account, Root: root, Dir: t.TempDir()}
	i.Kubectl = testkubectl.New(t, i.Kubeconfig()).With(i.PathVariable())
	return i
}

// DataDir returns the server's directory.
func (i *Installation) DataDir() string { return filepath.Join(i.Dir, "data") }

// Kubeconfig returns the path of the administrator's kubeconfig.
func (i *Installation) Kubeconfig() string { return filepath.Join(i.DataDir(), "admin.kubeconfig") }

// PathVariable returns an assignment to PATH that includes the programs.
func (i *Installation) PathVariable() string {
	return "PATH=" + filepath.Join(i.Root, "bin") + ":" + os.Getenv("PATH")
}

func (i *Installation) environment() []string {
	return []string{i.PathVariable(), "HOME=" + i.Dir, testbinary.CoverageVariable()}
}

// WriteFile creates a file below the installation's directory, and returns the file's path.
func (i *Installation) WriteFile(name, content string) string {
	path := filepath.Join(i.Dir, name)
	require.NoError(i.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(i.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// StartServer starts an API server without controllers.
func (i *Installation) StartServer() {
	i.AwaitReady(i.Spawn("infra-apiserver", "dev", "--controller=false", "--secure-port=0", "--data-dir="+i.DataDir(), "--pds="+i.PDS.URL,
		"--plc-url="+i.PDS.PLCURL, "--identifier="+i.Account.DID, "--password-file="+i.WriteFile("password", i.Account.Password)))
}

// StartController starts infra-controller with further flags.
func (i *Installation) StartController(args ...string) { i.StartControllerFrom("", args...) }

// StartControllerFrom is like StartController for the program in a directory below bin.
func (i *Installation) StartControllerFrom(dir string, args ...string) {
	i.Spawn(filepath.Join(dir, "infra-controller"), append([]string{"--kubeconfig=" + i.Kubeconfig(), "--leader-elect=false", "--events=false", "-v=2",
		"--plc-url=" + i.PDS.PLCURL, "--allow-private-pds", "--disable-public-jetstream"}, args...)...)
}

// AwaitReady waits until a server's output says that it is ready.
func (i *Installation) AwaitReady(out *testbinary.Buffer) {
	testwait.Until(i.t, "the server starts", func() error {
		if !strings.Contains(out.String(), "\nready") {
			return errors.New(out.String())
		}
		return nil
	})
}

// Spawn starts a program, and returns its output. A failed test logs that output.
func (i *Installation) Spawn(program string, args ...string) *testbinary.Buffer {
	out := &testbinary.Buffer{}
	cmd := exec.Command(filepath.Join(i.Root, "bin", program), args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = i.environment(), out, out
	require.NoError(i.t, cmd.Start())
	wait := sync.OnceValue(cmd.Wait)
	stop := func(signal syscall.Signal) {
		_ = cmd.Process.Signal(signal) // the process may have exited
		_ = wait()                     // the error reports the signal
	}
	i.stops = append(i.stops, stop)
	i.t.Cleanup(func() {
		testbinary.SaveCoverage(cmd.Process, func() { _ = wait() })
		if stop(syscall.SIGKILL); i.t.Failed() {
			i.t.Logf("%s of %s:\n%s", program, i.Account.Handle, out)
		}
	})
	return out
}

// Crash kills the installation's processes. Its guests keep running.
func (i *Installation) Crash() { i.signal(syscall.SIGKILL) }

// Stop shuts the installation's processes down.
func (i *Installation) Stop() { i.signal(syscall.SIGTERM) }

// StopLast is like Stop for the process that was started last.
func (i *Installation) StopLast() { i.stops[len(i.stops)-1](syscall.SIGTERM) }

func (i *Installation) signal(signal syscall.Signal) {
	for _, stop := range slices.Backward(i.stops) {
		stop(signal)
	}
}
