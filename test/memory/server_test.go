//go:build e2e

package memory

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// server is a process of infra-apiserver with the data directory "data" in its home directory.
type server struct {
	testing.TB
	home string
	args []string
	// limit, if set, is the most private memory that the process can map, in bytes. Go crashes beyond that.
	limit uint64

	process *exec.Cmd
	output  *testbinary.Buffer
	api     *typed.SocialwebV1alpha1Client
	kubectl *testkubectl.Kubectl
}

func (s *server) command(args ...string) *exec.Cmd {
	root, err := testkubectl.ModuleRoot()
	require.NoError(s, err)
	cmd := exec.Command(filepath.Join(root, "bin", "infra-apiserver"), args...) // stop ends the process
	// The environment has none of the Makefile's settings for the garbage collector.
	cmd.Env = []string{"HOME=" + s.home, "PATH=" + filepath.Join(root, "bin") + ":" + os.Getenv("PATH")}
	return cmd
}

func (s *server) start() {
	s.Helper()
	s.process, s.output = s.command(s.args...), &testbinary.Buffer{}
	if s.limit > 0 { // The limit must apply before the server starts, which reads it.
		limited := fmt.Sprintf(`ulimit -d %d && exec "$@"`, s.limit>>10)
		s.process.Path, s.process.Args = "/bin/sh", append([]string{"sh", "-c", limited, "sh"}, s.process.Args...)
	}
	s.process.Stdout, s.process.Stderr = s.output, s.output
	require.NoError(s, s.process.Start())
	s.Cleanup(s.stop)
	testwait.Until(s, "the server", func() error {
		if !strings.Contains(s.output.String(), "\nready") {
			return errors.New(s.output.String())
		}
		return nil
	})
	kubeconfig := filepath.Join(s.home, "data", "admin.kubeconfig")
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	require.NoError(s, err)
	config.QPS = -1
	s.api, s.kubectl = typed.NewForConfigOrDie(config), testkubectl.New(s, kubeconfig)
}

// stop fails the test if the server has crashed.
func (s *server) stop() {
	if s.process.ProcessState == nil {
		_ = s.process.Process.Signal(syscall.SIGTERM) // Wait reports an earlier exit.
		err := s.process.Wait()
		output := s.output.String()
		require.NoError(s, err, "%.3000s", output[max(0, strings.Index(output, "fatal error:")):])
	}
}

func (s *server) restart() {
	s.Helper()
	s.stop()
	s.start()
}

func (s *server) memory() procfs.ProcStatus {
	s.Helper()
	process, err := procfs.NewProc(s.process.Process.Pid)
	require.NoError(s, err)
	status, err := process.NewStatus()
	require.NoError(s, err)
	return status
}

// newStandalone sets up and starts `standalone` with one local guest. It returns a client of a second account.
func newStandalone(t testing.TB, limit uint64) (*server, *testpds.Client) {
	t.Helper()
	testneed.UserNamespaces(t)
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"me", "other"}})
	s, me := &server{TB: t, home: t.TempDir(), limit: limit}, pds.Accounts[0]
	config, data := filepath.Join(s.home, "standalone.yaml"), filepath.Join(s.home, "data")
	address, err := testport.Free()
	require.NoError(t, err)
	_, port, _ := net.SplitHostPort(address)
	setup := s.command("standalone", "setup", me.DID, "--request-from", me.DID,
		"--config", config, "--data-dir", data, "--port", port, "--plc-url", pds.PLCURL, "--allow-private-addresses")
	setup.Stdin = strings.NewReader(me.Password + "\n")
	out, err := setup.CombinedOutput()
	require.NoError(t, err, "%s", out)
	settings, err := os.ReadFile(config)
	require.NoError(t, err)
	ports := testport.Range(t)
	settings = fmt.Appendf(settings, "offer: {provider: local, ports: %d-%d, requesters: [%q], images: [{name: host}]}\n", ports[0], ports[1]-1, me.DID)
	require.NoError(t, os.WriteFile(config, settings, 0o600))
	t.Cleanup(func() {
		guests, err := local.New(supervisor.Config{Dir: filepath.Join(data, local.Name), Agent: "unused", StopGuestsOnExit: true})
		require.NoError(t, err)
		require.NoError(t, guests.Close())
	})
	s.args = []string{"standalone", "--config", config}
	s.start()
	_, err = s.api.Infras().Create(t.Context(), &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec: v1alpha1.InfraSpec{Contracts: []v1alpha1.Contract{{Name: "main", State: v1alpha1.ContractRequested}}}}, metav1.CreateOptions{})
	require.NoError(t, err)
	s.awaitGuest()
	return s, pds.Clients()["other"]
}

func (s *server) awaitGuest() {
	s.Helper()
	s.kubectl.Run(s, "wait", "infra/web", "--for=condition=Ready", "--timeout="+testwait.Timeout.String())
}

func (s *server) follow(account *testpds.Client) {
	s.Helper()
	named := metav1.ObjectMeta{Name: "other"}
	_, err := s.api.AtprotoRepos().Create(s.Context(), &v1alpha1.AtprotoRepo{ObjectMeta: named,
		Spec: v1alpha1.AtprotoRepoSpec{DID: account.DID, Access: v1alpha1.AccessRead}}, metav1.CreateOptions{})
	require.NoError(s, err)
	_, err = s.api.InfraCollections().Create(s.Context(), &v1alpha1.InfraCollection{ObjectMeta: named,
		Spec: v1alpha1.InfraCollectionSpec{RepoRef: v1alpha1.RepoReference{Name: named.Name}}}, metav1.CreateOptions{})
	require.NoError(s, err)
	s.kubectl.Run(s, "wait", "infracollection/other", "--for=condition=Ready", "--timeout="+testwait.Timeout.String())
}
