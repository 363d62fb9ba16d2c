//go:build e2e

package qemu_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// TestMachine checks that a machine runs user data, serves its ports, and keeps its disk when the
// provider restarts. The machine must stay off after it powers itself off. It must be able to reach
// its host only if Reach allows that.
func TestMachine(t *testing.T) {
	key, dir, w := testguest.NewKey(t), t.TempDir(), workload(t)
	w.Name, w.Ports = "main", []v1alpha1.WorkloadPort{{Name: "http", Port: 8080}}
	d := &provider.Deployment{
		Ref: provider.Ref{Workspace: "default", Name: "web", Tenant: "did:web:a.example.com", Identity: "web"}, Generation: 1,
		Spec: &v1alpha1.ManagedDeploymentSpec{SSHAuthorizedKeys: []string{strings.TrimSpace(string(testguest.Line(key)))}, Workloads: []v1alpha1.Workload{w}},
	}
	first := start(t, dir)
	g := run(t, first, d, 1, v1alpha1.GuestRunning)
	c := dial(t, &g, key)
	there, allowed := private(t)
	script := "#!/bin/sh\nuname -s > /root/kernel\nbusybox httpd -p 8080 -h /root\nif wget -T 3 -q -O /dev/null " + there + "; then exit 9; fi\nexit 3\n"
	if _, err := c.Configure(t.Context(), guest.Configuration{InstanceID: "one", Hostname: "front", UserData: script}); err != nil {
		t.Fatal(err)
	}
	if s, err := c.Wait(t.Context()); err != nil || ptr.Deref(s.ExitCode, -1) != 3 {
		t.Errorf("the status of the user data is %+v, %v, want exit code 3", s, err)
	}
	if got, err := fetch(t.Context(), "http://"+address(&g, "http")+"/kernel"); err != nil || got != "Linux\n" {
		t.Errorf("the declared port returned %q, %v, want Linux", got, err)
	}
	_ = c.Close() // The machine is about to stop.
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}

	next := start(t, dir, func(c *qemu.Config) { c.Reach = []netip.Prefix{allowed} })
	if again := run(t, next, d, 2, v1alpha1.GuestRunning); again.SSHHostKeys[0] != g.SSHHostKeys[0] || address(&again, "http") != address(&g, "http") {
		t.Errorf("after a restart of the provider, the guest is %+v, want the host key and address of %+v", again, g)
	}
	c = dial(t, &g, key)
	if s, err := c.Status(t.Context()); err != nil || s.InstanceID != "one" || ptr.Deref(s.ExitCode, -1) != 3 {
		t.Errorf("after a restart, the status is %+v, %v, want instance one and exit code 3", s, err)
	}
	if _, err := c.Configure(t.Context(), guest.Configuration{InstanceID: "two", UserData: "#!/bin/sh\nwget -q -O /dev/null " + there + " && poweroff\n"}); err != nil {
		t.Fatal(err)
	}
	_, _ = c.Wait(t.Context()) // The machine may power off first.
	_ = c.Acknowledge(t.Context())
	_ = c.Close()
	if end := run(t, next, d, 3, v1alpha1.GuestEnded); ptr.Deref(end.ExitCode, -1) != 0 {
		t.Errorf("the ended guest is %+v, want exit code 0", end)
	}
}

// private starts an HTTP server on a non-loopback address of the host. It returns the server's URL
// and address.
func private(t *testing.T) (url string, at netip.Prefix) {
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

// run calls Apply repeatedly until the deployment's guest reaches the given phase.
func run(t *testing.T, p *supervisor.Provider, d *provider.Deployment, token int64, phase v1alpha1.GuestPhase) provider.Guest {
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
		if err := p.Apply(t.Context(), d, plan, token); pending(err) {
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

func dial(t *testing.T, g *provider.Guest, key ssh.Signer) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), client.Config{Endpoint: address(g, v1alpha1.EndpointSSH), HostKeys: g.SSHHostKeys, Signer: key})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// address returns the host and port of a guest's named endpoint.
func address(g *provider.Guest, name string) string {
	for _, e := range g.Endpoints {
		if e.Name == name {
			return net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port)))
		}
	}
	return ""
}

func fetch(ctx context.Context, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close() //nolint:errcheck // only read
	body, err := io.ReadAll(response.Body)
	return string(body), err
}
