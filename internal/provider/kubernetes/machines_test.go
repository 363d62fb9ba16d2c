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

// Virtual machines are held to the contract as pods are. They are emulated, which takes minutes.
func TestMachines(t *testing.T) {
	t.Parallel()
	providertest.Run(t, func(t *testing.T) providertest.Harness {
		t.Parallel()
		h := harness(t)
		h.Workload, h.Provider, h.Idle.Image = machine(), orderedAgain(h.Provider), machine().Image
		return h
	})
}

// A cloud image with systemd and cloud-init becomes a guest. The power button, by which KubeVirt ends
// it, doesn't count as its own end; its own poweroff does.
func TestCloudImage(t *testing.T) {
	w, key := newWorld(t), testguest.NewKey(t)
	w.patience = 10 * time.Minute // emulated, it starts in two
	p, d := w.provider(), large("web", 1)
	d.Spec.SSHAuthorizedKeys = []string{string(testguest.Line(key))}
	d.Spec.Workloads[0] = v1alpha1.Workload{Name: "main", Image: "containerdisk://localhost/cloud:node", Storage: new(resource.MustParse("4Gi"))}
	g := w.bring(p, d, 1, v1alpha1.GuestRunning)
	if said := w.run(&g, key, "i-1", "systemctl is-system-running --wait >/dev/null; [ $(df -m --output=size / | tail -1) -gt 3000 ] && hostname | tee /srv/name"); said != "web-main-0\n" {
		t.Errorf("the guest says %q", said)
	}
	if err := p.others.Resource(machines).Namespace(w.namespace).Delete(t.Context(), anchorName(d.Ref)+"-main-0", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.await(p, d.Ref, v1alpha1.GuestStarting)
	g = w.bring(p, d, 2, v1alpha1.GuestRunning)
	if said := w.run(&g, key, "i-2", "cat /srv/name; systemd-run --quiet --on-active=5 --timer-property=AccuracySec=1 systemctl poweroff; exit 3"); !strings.HasPrefix(said, "web-main-0\n") {
		t.Errorf("it has lost something: %q", said)
	}
	if g = w.bring(p, d, 2, v1alpha1.GuestEnded); g.ExitCode == nil || *g.ExitCode != 3 {
		t.Errorf("its end: %+v", g)
	}
}
