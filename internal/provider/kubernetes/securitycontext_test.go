//go:build e2e

package kubernetes

import (
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// TestRestricted runs a guest under the restricted Pod Security level. Every user in the guest must
// have user ID 0, and no capability except NET_BIND_SERVICE. Some paths in the image have
// restrictive file permissions, but the guest must still be able to write to them. The script
// test/node/run.sh builds the image.
func TestRestricted(t *testing.T) {
	t.Parallel()
	w, key := newWorldAt(t, "restricted"), testguest.NewKey(t)
	d := large("web", 1)
	d.Spec.Workloads[0].CPU, d.Spec.SSHAuthorizedKeys = nil, []string{string(testguest.Line(key))}
	if err := w.apply(w.provider(), d, 1); err == nil || !strings.Contains(err.Error(), "violates PodSecurity") {
		t.Fatalf("Apply without Restricted returned %v, want a PodSecurity violation", err)
	}
	w.config.Restricted = true
	g := w.reconcile(w.provider(), d, 2, v1alpha1.GuestRunning)
	output := w.run(&g, key, "i-1", `grep CapEff /proc/self/status; touch /usr/bin/installed /var/closed/file; echo x >> /etc/shadow
		echo alice:x:1000:1000::/home/alice:/bin/sh >> /etc/passwd; sudo -u alice id -u`)
	if output != "CapEff:\t0000000000000400\n0\n" {
		t.Errorf("output = %q, want only NET_BIND_SERVICE and UID 0", output)
	}
}
