// Package testmachine drives the real guests of the providers qemu and container in tests.
package testmachine

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// Rented is a deployment with one guest.
type Rented struct {
	*provider.Deployment
	t *testing.T
	// Key logs in as root.
	Key ssh.Signer
	// Dir is the guest's directory.
	Dir string
}

// Rent returns a deployment for the provider whose directory is dir. It starts nothing.
func Rent(t *testing.T, dir, name string, w v1alpha1.Workload) *Rented {
	t.Helper()
	key := testguest.NewKey(t)
	w.Name = "main"
	return &Rented{t: t, Key: key, Dir: filepath.Join(dir, "deployments", "default", name, "guests", name+"-main-0"), Deployment: &provider.Deployment{
		Ref: provider.Ref{Workspace: "default", Name: name, Tenant: "did:web:a.example.com", Identity: name}, Generation: 1,
		Spec: &v1alpha1.ManagedDeploymentSpec{SSHAuthorizedKeys: []string{strings.TrimSpace(string(testguest.Line(key)))}, Workloads: []v1alpha1.Workload{w}},
	}}
}

// Shell runs a script in the guest as root.
func (r *Rented) Shell(g *provider.Guest, script string) (string, error) {
	r.t.Helper()
	hostKey, _, _, _, err := ssh.ParseAuthorizedKey([]byte(g.SSHHostKeys[0]))
	require.NoError(r.t, err)
	c, err := ssh.Dial("tcp", Address(g, v1alpha1.EndpointSSH), &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(r.Key)}, HostKeyCallback: ssh.FixedHostKey(hostKey),
	})
	if err != nil {
		return "", err
	}
	defer c.Close() //nolint:errcheck // the machine may have stopped
	session, err := c.NewSession()
	if err != nil {
		return "", err
	}
	output, err := session.CombinedOutput(script)
	return string(output), err
}

// Expect runs a script in the guest. It fails the test unless the script succeeds with the expected
// output.
func (r *Rented) Expect(g *provider.Guest, script, want string) {
	r.t.Helper()
	if got, err := r.Shell(g, script); err != nil || !strings.Contains(got, want) {
		r.t.Errorf("%s: got %q, %v, want %q", script, got, err, want)
	}
}

// Await observes the guest until ok returns true.
func (r *Rented) Await(p *supervisor.Provider, what string, ok func(*provider.Guest) bool) {
	r.t.Helper()
	testwait.Until(r.t, what, func() error {
		o, err := p.Observe(r.t.Context(), r.Ref)
		if err == nil && !ok(&o.Guests[0]) {
			err = fmt.Errorf("guest %+v; log: %s", o.Guests[0], r.Read(".log"))
		}
		return err
	})
}

// Read returns the content of the file at r.Dir + suffix. If reading fails, it returns the text of
// the error.
func (r *Rented) Read(suffix string) string {
	content, err := os.ReadFile(r.Dir + suffix)
	if err != nil {
		return err.Error()
	}
	return string(content)
}

// PrivateServer starts an HTTP server on a non-loopback address of the host. It returns the server's URL
// and address.
func PrivateServer(t *testing.T) (url string, at netip.Prefix) {
	t.Helper()
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range own {
		p, err := netip.ParsePrefix(a.String())
		if err != nil || !p.Addr().Is4() || p.Addr().IsLoopback() {
			continue
		}
		l, err := net.Listen("tcp", netip.AddrPortFrom(p.Addr(), 0).String())
		if err != nil {
			t.Fatal(err)
		}
		s := &httptest.Server{Listener: l, Config: &http.Server{
			Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Minute,
		}}
		s.Start()
		t.Cleanup(s.Close)
		return s.URL, netip.PrefixFrom(p.Addr(), 32)
	}
	t.Fatal("this machine has no address but loopback")
	return "", at
}

// Run calls Apply repeatedly until the deployment's guest reaches the given phase.
func Run(t *testing.T, p *supervisor.Provider, d *provider.Deployment, token int64, phase v1alpha1.GuestPhase) provider.Guest {
	t.Helper()
	plan, err := p.Plan(d)
	if err != nil {
		t.Fatal(err)
	}
	var g provider.Guest
	timeout := testwait.Timeout
	if strings.Contains(d.Spec.Workloads[0].Image, "cloud.qcow2") || strings.Contains(d.Spec.Workloads[0].Image, "services-") {
		timeout = 10 * time.Minute
	}
	testwait.Within(t, timeout, string(phase), func() error {
		if err := p.Apply(t.Context(), d, plan, token); errors.As(err, new(*provider.PendingError)) {
			return err
		} else if err != nil {
			t.Fatal(err)
		}
		o, err := p.Observe(t.Context(), d.Ref)
		if err != nil {
			t.Fatal(err)
		}
		if g = o.Guests[0]; g.Phase != phase {
			return fmt.Errorf("the guest is %+v, want phase %s", g, phase)
		}
		return nil
	})
	return g
}

// Address returns the host and port of a guest's named endpoint.
func Address(g *provider.Guest, name string) string {
	for _, e := range g.Endpoints {
		if e.Name == name {
			return net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port)))
		}
	}
	return ""
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	require.NoError(t, err)
	return paths
}

// Helpers returns the path /proc/PID/cmdline of each helper whose guest is stored in dir.
func Helpers(t *testing.T, dir string) []string {
	t.Helper()
	return slices.DeleteFunc(glob(t, "/proc/[0-9]*/cmdline"), func(path string) bool {
		line, _ := os.ReadFile(path) // The process may have exited.
		return !strings.Contains(string(line), "\x00--dir\x00"+dir)
	})
}

// Harness returns the conformance suite's harness for the guests in dir. The function start creates a
// provider whose supervisor.Config.Step is its argument.
func Harness(t *testing.T, dir string, w v1alpha1.Workload, start func(step func(string)) provider.Provider) providertest.Harness {
	t.Helper()
	return providertest.Harness{
		Workload: w,
		Provider: func() provider.Provider { return start(nil) },
		Disks:    func() []string { return testguest.Disks(t, dir) },
		Inventory: func() (guests, others []string) {
			return Helpers(t, dir), glob(t, filepath.Join(dir, "ports", "*"))
		},
		Interrupt: func(steps int, call func(provider.Provider) error) bool {
			step, run := providertest.CrashAfter(steps)
			p := start(func(name string) { step(name) })
			crashed, err := run(func() error { return call(p) })
			step = func(string) {} // Close must not crash.
			if err != nil {
				t.Error(err)
			}
			return crashed
		},
		Stop: func(r provider.Ref, guest string) {
			data, err := os.ReadFile(filepath.Join(dir, "deployments", r.Workspace, r.Identity, "guests", guest+".json"))
			if err != nil {
				t.Fatal(err)
			}
			var record struct{ Process struct{ PID int } }
			if err := json.Unmarshal(data, &record); err != nil {
				t.Fatal(err)
			}
			if err := syscall.Kill(record.Process.PID, syscall.SIGKILL); err != nil {
				t.Error(err)
			}
		},
	}
}
