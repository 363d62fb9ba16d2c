//go:build e2e

package qemu_test

import (
	"context"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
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
	g := testmachine.Run(t, first, d, 1, v1alpha1.GuestRunning)
	c := dial(t, &g, key)
	there, allowed := testmachine.PrivateServer(t)
	script := "#!/bin/sh\nuname -s > /root/kernel\nbusybox httpd -p 8080 -h /root\nif wget -T 3 -q -O /dev/null " + there + "; then exit 9; fi\nexit 3\n"
	if _, err := c.Configure(t.Context(), guest.Configuration{InstanceID: "one", Hostname: "front", UserData: script}); err != nil {
		t.Fatal(err)
	}
	if s, err := c.Wait(t.Context()); err != nil || ptr.Deref(s.ExitCode, -1) != 3 {
		t.Errorf("the status of the user data is %+v, %v, want exit code 3", s, err)
	}
	if got, err := fetch(t.Context(), "http://"+testmachine.Address(&g, "http")+"/kernel"); err != nil || got != "Linux\n" {
		t.Errorf("the declared port returned %q, %v, want Linux", got, err)
	}
	_ = c.Close() // The machine is about to stop.
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}

	next := start(t, dir, func(c *machinehost.Config) { c.Reach = []netip.Prefix{allowed} })
	if again := testmachine.Run(t, next, d, 2, v1alpha1.GuestRunning); again.SSHHostKeys[0] != g.SSHHostKeys[0] || testmachine.Address(&again, "http") != testmachine.Address(&g, "http") {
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
	if end := testmachine.Run(t, next, d, 3, v1alpha1.GuestEnded); ptr.Deref(end.ExitCode, -1) != 0 {
		t.Errorf("the ended guest is %+v, want exit code 0", end)
	}
}

func dial(t *testing.T, g *provider.Guest, key ssh.Signer) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), client.Config{Endpoint: testmachine.Address(g, v1alpha1.EndpointSSH), HostKeys: g.SSHHostKeys, Signer: key})
	if err != nil {
		t.Fatal(err)
	}
	return c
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
