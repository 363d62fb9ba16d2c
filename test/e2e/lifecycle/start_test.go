//go:build e2e

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// etcd and kube-apiserver may start after the server, in any order. Meanwhile, the server passes
// its liveness probe and reports what it is waiting for. It becomes ready when both etcd and
// kube-apiserver are available. It also survives a later outage of either one.
func TestStartOrder(t *testing.T) {
	t.Parallel()
	etcd, kube := harness.NewLane(t, plane.EtcdURL()), harness.NewLane(t, plane.URL())
	g := plane.Guest(t, harness.GuestOptions{Etcd: "http://" + etcd.Addr, KubeAPIServer: "https://" + kube.Addr})
	alive := func(when string) {
		t.Helper()
		if status, body, err := g.Get(t.Context(), "/livez"); err != nil || status != http.StatusOK {
			t.Errorf("livez %s: got %d %s %v, want 200", when, status, body, err)
		}
	}
	waitsFor(t, g, "etcd", "etcd is not responding", "[-]kube-apiserver failed: kube-apiserver is not available yet")
	alive("without both")
	if output := waitsFor(t, g, "etcd"); strings.Contains(output, "127.") {
		t.Errorf("readyz reveals addresses: %s", output)
	}
	kube.Open(t)
	harness.Eventually(t, func(ctx context.Context) error {
		if err := g.Ready(ctx); err == nil || !strings.Contains(err.Error(), "etcd failed") || strings.Contains(err.Error(), "kube-apiserver failed") {
			return fmt.Errorf("with kube-apiserver alone: %w", errors.Join(errors.New("the server is not waiting for only etcd"), err))
		}
		return nil
	})
	etcd.Open(t)
	harness.Eventually(t, g.Ready)

	kube.Cut()
	harness.Eventually(t, func(ctx context.Context) error {
		err := g.Ready(ctx)
		if err != nil && !strings.Contains(err.Error(), "[-]etcd") { // etcd may be slow, and a failed check is then cached for a second.
			t.Fatalf("without kube-apiserver: %v", err)
		}
		return err
	})
	etcd.Cut()
	waitsFor(t, g, "etcd-readiness")
	alive("while etcd is unavailable")
	kube.Open(t)
	etcd.Open(t)
	harness.Eventually(t, g.Ready)
	if log := plane.Log(t, g.Name); !strings.Contains(log, `"Waiting" for="etcd"`) || !strings.Contains(log, `"Waiting" for="kube-apiserver"`) {
		t.Errorf("the log does not name both dependencies:\n%s", log)
	}
}

// In this test, the server receives SIGTERM while it is still waiting for its dependencies. It must
// exit immediately and cleanly.
func TestEndWhileWaiting(t *testing.T) {
	t.Parallel()
	etcd := harness.NewLane(t, plane.EtcdURL())
	g := plane.Guest(t, harness.GuestOptions{Etcd: "http://" + etcd.Addr})
	waitsFor(t, g, "etcd")
	g.Process.Signal(syscall.SIGTERM)
	if err := g.Process.Err(); err != nil {
		t.Errorf("the server exited with %v, want exit code 0", err)
	}
	if log := plane.Log(t, g.Name); !strings.Contains(log, `"Shutdown requested during startup"`) {
		t.Errorf("the log does not give the reason for the exit:\n%s", log)
	}
}

// After the first SIGTERM, /readyz fails immediately and requests are still served. A second
// SIGTERM ends the process without waiting.
func TestSignals(t *testing.T) {
	t.Parallel()
	g := plane.Guest(t, harness.GuestOptions{Flags: []string{"--shutdown-delay-duration=1h"}})
	g.MayFail = true
	harness.Eventually(t, g.Ready)
	g.Process.Signal(syscall.SIGTERM)
	waitsFor(t, g, "shutdown")
	infra := harness.NewClients(t, g.Direct(plane.Config())).Infra
	if _, err := infra.Discovery().ServerResourcesForGroupVersion("socialweb.computer/v1alpha1"); err != nil {
		t.Errorf("a request during the shutdown delay failed: %v", err)
	}
	g.Process.Signal(syscall.SIGTERM)
	if err := g.Process.Err(); err == nil {
		t.Error("exit code after the second SIGTERM = 0, want an error")
	}
}
