//go:build e2e && soak

package kubernetes

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// TestMachines runs the conformance suite with virtual machines. It takes minutes because they are
// emulated.
func TestMachines(t *testing.T) {
	t.Parallel()
	providertest.Run(t, func(t *testing.T) providertest.Harness {
		t.Parallel()
		h := harness(t)
		h.Workload, h.Provider, h.Idle.Image = machine(), withRetries(h.Provider), machine().Image
		return h
	})
}

// TestCloudImage checks that a cloud image with systemd and cloud-init runs as a guest. If KubeVirt
// shuts the machine down, the guest must not end. If the guest powers itself off, it must end.
func TestCloudImage(t *testing.T) {
	w, key := newWorld(t), testguest.NewKey(t)
	w.startTimeout = 10 * time.Minute // An emulated machine takes about two minutes to start.
	p, d := w.provider(), large("web", 1)
	d.Spec.SSHAuthorizedKeys = []string{string(testguest.Line(key))}
	d.Spec.Workloads[0] = v1alpha1.Workload{Name: "main", Image: "containerdisk://localhost/cloud:node", Storage: new(resource.MustParse("4Gi"))}
	g := w.reconcile(p, d, 1, v1alpha1.GuestRunning)
	if output := w.run(&g, key, "i-1", "systemctl is-system-running --wait >/dev/null; [ $(df -m --output=size / | tail -1) -gt 3000 ] && hostname | tee /srv/name"); output != "web-main-0\n" {
		t.Errorf("output = %q, want the hostname, which is printed only if the file system has grown", output)
	}
	if err := p.others.Resource(machines).Namespace(w.namespace).Delete(t.Context(), anchorName(d.Ref)+"-main-0", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.await(p, d.Ref, v1alpha1.GuestStarting)
	g = w.reconcile(p, d, 2, v1alpha1.GuestRunning)
	if output := w.run(&g, key, "i-2", "cat /srv/name; systemd-run --quiet --on-active=5 --timer-property=AccuracySec=1 systemctl poweroff; exit 3"); !strings.HasPrefix(output, "web-main-0\n") {
		t.Errorf("output = %q, want the content of the file from before the restart", output)
	}
	if g = w.reconcile(p, d, 2, v1alpha1.GuestEnded); g.ExitCode == nil || *g.ExitCode != 3 {
		t.Errorf("the ended guest is %+v, want exit code 3", g)
	}
}
