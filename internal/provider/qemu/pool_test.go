//go:build e2e

package qemu_test

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// poolFor returns a pool that contains one guest. That guest matches the given deployment.
func poolFor(r *testmachine.Rented) *provider.Pool {
	return &provider.Pool{
		PoolRef: provider.PoolRef{Workspace: r.Workspace, Name: "offer"},
		Guests:  []provider.PooledGuest{provider.PooledGuestFor(&provider.NewPlan(r.Deployment).Guests[0])},
	}
}

func fill(t *testing.T, p *supervisor.Provider, pool *provider.Pool) {
	t.Helper()
	testwait.Within(t, 15*time.Minute, "a ready guest", func() error {
		status, err := p.SetPool(t.Context(), pool)
		if err == nil && status.Ready != 1 {
			err = fmt.Errorf("status = %+v, want 1 ready guest", status)
		}
		return err
	})
}

// checkHandOver takes a guest from a pool, configures it and restarts it. The "serve" argument is a
// script that must start a web server on port 8080. The "identity" argument is a script that must
// print the same output before and after the restart.
func checkHandOver(t *testing.T, w v1alpha1.Workload, serve, identity string) {
	t.Helper()
	dir := t.TempDir()
	w.Ports = []v1alpha1.WorkloadPort{{Name: "http", Port: 8080}}
	p, r := start(t, dir), testmachine.Rent(t, dir, "web", w)
	fill(t, p, poolFor(r))
	pooled := testmachine.Helpers(t, dir)
	ports, err := supervisor.ClaimedPorts(dir)
	must(t, err)
	if conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[0]))); err == nil {
		t.Error("the SSH port of a pooled guest accepts connections")
		must(t, conn.Close())
	}

	g := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	if now := testmachine.Helpers(t, dir); !slices.Equal(now, pooled) {
		t.Fatalf("the machines are %q, want only the pooled machine %q", now, pooled)
	}
	r.Expect(&g, "cat /proc/sys/kernel/hostname", "web-main-0")
	if _, err := testmachine.Rent(t, dir, "other", w).Shell(&g, "true"); err == nil {
		t.Error("the key of another deployment can log in")
	}
	c := dial(t, &g, r.Key)
	_, err = c.Configure(t.Context(), guest.Configuration{InstanceID: "one", Hostname: "front"})
	must(t, err)
	must(t, c.Close())
	check := func() string {
		r.Expect(&g, "cat /proc/sys/kernel/hostname", "front")
		r.Expect(&g, "echo hello > /root/page && "+serve, "")
		testwait.Until(t, "the page at the declared port", func() error {
			page, err := fetch(t.Context(), "http://"+testmachine.Address(&g, "http")+"/page")
			if err == nil && page != "hello\n" {
				err = fmt.Errorf("page = %q, want hello", page)
			}
			return err
		})
		output, err := r.Shell(&g, identity)
		must(t, err)
		return output
	}
	before := check()

	r.Spec.RestartToken = "1"
	if again := testmachine.Run(t, p, r.Deployment, 2, v1alpha1.GuestRunning); !slices.Equal(again.SSHHostKeys, g.SSHHostKeys) || !slices.Equal(again.Endpoints, g.Endpoints) {
		t.Errorf("after a restart, the guest is %+v, want it unchanged: %+v", again, g)
	}
	if after := check(); after != before || after == "" {
		t.Errorf("%s: got %q after a restart, want %q", identity, after, before)
	}
}

func TestAMachineFromAPoolKeepsItsIdentity(t *testing.T) {
	checkHandOver(t, workload(t), "busybox httpd -p 8080 -h /root", "cat /etc/hostname")
}

func TestDebianFromAPoolKeepsItsIdentity(t *testing.T) {
	image := bin(t, "machine/cloud.qcow2")
	checkHandOver(t, v1alpha1.Workload{Image: "file://" + image + "#sha256=" + digest(t, "sha256", image)},
		"systemd-run python3 -m http.server --directory /root 8080",
		"cloud-init status --wait > /dev/null; test -e /var/lib/systemd/linger/root && hostname && ls /var/lib/cloud/instances && cat /etc/ssh/ssh_host_*.pub")
}

func TestOtherLimitsReplaceAPooledMachine(t *testing.T) {
	dir := t.TempDir()
	pool := poolFor(testmachine.Rent(t, dir, "web", workload(t)))
	_, err := start(t, dir).SetPool(t.Context(), pool)
	must(t, err)
	before := testmachine.Helpers(t, dir)
	_, err = start(t, dir, func(c *machinehost.Config) { c.Limits.Connections = 8 }).SetPool(t.Context(), pool)
	must(t, err)
	if after := testmachine.Helpers(t, dir); len(before) != 1 || len(after) != 1 || after[0] == before[0] {
		t.Errorf("the machines are %q, want one new machine instead of %q", after, before)
	}
}
