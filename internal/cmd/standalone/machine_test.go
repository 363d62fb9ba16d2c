package standalone

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/cmd/kubectlinfra"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testdns"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testdev.Main(withAgent{m})
}

// withAgent puts infra-guest on the PATH of all tests, because t.Setenv would make them serial.
type withAgent struct{ *testing.M }

func (m withAgent) Run() int {
	dir, err := os.MkdirTemp("", "standalone-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the tests are over
	// The tests mostly wait, so run more of them than there are cores.
	if err := errors.Join(os.Setenv("PATH", filepath.Dir(testguest.Link(testbinary.New(dir)))+":"+os.Getenv("PATH")), flag.Set("test.parallel", "6")); err != nil {
		panic(err)
	}
	return m.M.Run()
}

// A machine runs the commands inside the test process. It uses an account on the embedded PDS.
type machine struct {
	*testing.T
	home, config, data, port string
	pds                      *testpds.Server
	dns                      *testdns.Server
	https                    HTTPS

	api     *typed.SocialwebV1alpha1Client
	hosting *hostingclient.HostingV1alpha1Client
	stop    func()
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	return newMachineAt(t, testpds.StartDev(t, testpds.Options{}))
}

// newMachineAt returns a machine that uses the first account of a PDS.
func newMachineAt(t *testing.T, pds *testpds.Server) *machine {
	t.Helper()
	m := &machine{T: t, home: t.TempDir(), pds: pds}
	m.config, m.data = filepath.Join(m.home, "etc", "standalone.yaml"), filepath.Join(m.home, "data")
	m.dns = testdns.Start(t, "127.0.0.1:0", testdns.Zone{Handles: map[string]string{m.pds.Accounts[0].Handle: m.did()}})
	address, err := testport.Free()
	require.NoError(t, err)
	_, m.port, _ = net.SplitHostPort(address)
	return m
}

// cli returns the commands of an ordinary user who has the machine's home directory.
func (m *machine) cli() *cli {
	return &cli{config: m.config, home: m.home, dialDNS: m.dns.Dial, httpsDefaults: m.https}
}

func (m *machine) do(ctx context.Context, out *testbinary.Buffer, stdin string, args ...string) error {
	cmd := m.cli().newCommand()
	cmd.SetArgs(append(args, "--config", m.config))
	cmd.SetIn(strings.NewReader(stdin))
	cmd.SetOut(out)
	cmd.SetErr(out)
	cmd.SilenceUsage = true
	return cmd.ExecuteContext(ctx)
}

func (m *machine) run(args ...string) string {
	m.Helper()
	var out testbinary.Buffer
	require.NoError(m, m.do(m.Context(), &out, "", args...))
	return out.String()
}

func (m *machine) fails(want string, args ...string) {
	m.Helper()
	require.ErrorContains(m, m.do(m.Context(), &testbinary.Buffer{}, "", args...), want)
}

// needsAttention runs the status command, which must fail. It returns the output.
func (m *machine) needsAttention() string {
	m.Helper()
	var out testbinary.Buffer
	require.ErrorContains(m, m.do(m.Context(), &out, "", "status"), "attention", out.String())
	return out.String()
}

func (m *machine) read(path string) string {
	m.Helper()
	data, err := os.ReadFile(path)
	require.NoError(m, err)
	return string(data)
}

// edit replaces text in the configuration file.
func (m *machine) edit(old, replacement string) {
	m.Helper()
	require.Contains(m, m.read(m.config), old)
	require.NoError(m, atomicfile.WritePrivate(m.config, []byte(strings.Replace(m.read(m.config), old, replacement, 1))))
}

func (m *machine) did() string { return m.pds.Accounts[0].DID }

// setup runs the setup command, and passes the password on standard input.
func (m *machine) setup(password string, args ...string) error {
	return m.do(m.Context(), &testbinary.Buffer{}, password+"\r\n", append([]string{
		"setup", m.did(), "--data-dir", m.data, "--port", m.port, "--plc-url", m.pds.PLCURL, "--allow-private-addresses",
	}, args...)...)
}

// setUpWithLocalGuests configures the machine to host guests for its own account.
func (m *machine) setUpWithLocalGuests(args ...string) {
	testneed.UserNamespaces(m.T)
	m.Helper()
	require.NoError(m, m.setup(m.pds.Accounts[0].Password, args...))
	data, err := os.ReadFile(m.config)
	require.NoError(m, err)
	ports := testport.Range(m)
	data = fmt.Appendf(data, "offer: {provider: local, ports: %d-%d, requesters: [%q], images: [{name: host}]}\n", ports[0], ports[1]-1, m.did())
	require.NoError(m, os.WriteFile(m.config, data, 0o600))
	m.Cleanup(m.stopGuests)
}

func (m *machine) stopGuests() {
	guests, err := local.New(supervisor.Config{Dir: filepath.Join(m.data, local.Name), Agent: "unused", StopGuestsOnExit: true})
	require.NoError(m, err)
	require.NoError(m, guests.Close())
}

// start runs the service until stop is called.
func (m *machine) start() {
	m.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	out, ended := &testbinary.Buffer{}, make(chan error, 1)
	go func() { ended <- m.do(ctx, out, "") }()
	m.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(m, <-ended)
	})
	m.Cleanup(m.stop)
	testwait.Until(m, "the service", func() error {
		if _, err := os.Stat(filepath.Join(m.data, endpointFile)); len(ended) == 0 && (err != nil || !strings.Contains(out.String(), "\nready")) {
			return errors.New(out.String())
		}
		return nil
	})
	require.Empty(m, ended, out.String())
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(m.home, ".kube", "config"))
	require.NoError(m, err)
	m.api, m.hosting = typed.NewForConfigOrDie(config), hostingclient.NewForConfigOrDie(config)
}

// plugin runs a kubectl infra command and returns its output. The command must succeed.
func (m *machine) plugin(args ...string) string {
	m.Helper()
	out, code := m.tryPlugin(args...)
	require.Zero(m, code, out)
	return out
}

func (m *machine) tryPlugin(args ...string) (output string, code int) {
	var out testbinary.Buffer
	args = append([]string{"--kubeconfig", filepath.Join(m.home, ".kube", "config"), "--plc-url", m.pds.PLCURL}, args...)
	code = kubectlinfra.Run(m.Context(), args, kubectlinfra.Streams{Out: &out, Err: &out})
	return out.String(), code
}

// request creates a private Infra with one contract, named "main".
func (m *machine) request(name string, change func(*v1alpha1.InfraSpec)) {
	m.Helper()
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.InfraSpec{
		Private: new(true), Contracts: []v1alpha1.Contract{{Name: "main", State: v1alpha1.ContractRequested}},
	}}
	if change != nil {
		change(&infra.Spec)
	}
	_, err := m.api.Infras().Create(m.Context(), infra, metav1.CreateOptions{})
	require.NoError(m, err)
}

// awaitTree runs `kubectl infra tree` for an Infra until the output contains the given text.
func (m *machine) awaitTree(name, want string) {
	m.Helper()
	testwait.Until(m, want, func() error {
		if tree := m.plugin("tree", name); !strings.Contains(tree, want) {
			return errors.New(tree)
		}
		return nil
	})
}

func (m *machine) awaitGuest(name string) {
	m.Helper()
	m.plugin("wait", name, "--for=phase=Deployed", "--timeout="+testwait.Timeout.String())
}

// awaitRequesters waits until the offer allows the given number of accounts.
func (m *machine) awaitRequesters(want int) {
	m.Helper()
	testwait.Until(m, "the offer's requesters", func() error {
		offer, err := m.hosting.ComputeOffers().Get(m.Context(), name, metav1.GetOptions{})
		if err == nil && len(offer.Spec.Requesters) != want {
			err = fmt.Errorf("requesters = %q, want %d", offer.Spec.Requesters, want)
		}
		return err
	})
}
