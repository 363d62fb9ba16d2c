//go:build soak

package qemu_test

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// TestCloudImage checks that a cloud image runs as a guest, and that the guest ends when it powers
// itself off.
func TestCloudImage(t *testing.T) {
	path := bin(t, "machine/cloud.qcow2")
	key := testguest.NewKey(t)
	d := &provider.Deployment{
		Ref: provider.Ref{Workspace: "default", Name: "web", Tenant: "did:web:a.example.com", Identity: "web"}, Generation: 1,
		Spec: &v1alpha1.ManagedDeploymentSpec{SSHAuthorizedKeys: []string{string(testguest.Line(key))}, Workloads: []v1alpha1.Workload{{
			Name: "main", Image: "file://" + path + "#sha256=" + digest(t, "sha256", path), Storage: ptr.To(resource.MustParse("4Gi")),
		}}},
	}
	p := start(t, t.TempDir())
	g := testmachine.Run(t, p, d, 1, v1alpha1.GuestRunning)
	c := dial(t, &g, key)
	defer c.Close() //nolint:errcheck // the machine has ended
	if _, err := c.Configure(t.Context(), guest.Configuration{InstanceID: "one", UserData: "#!/bin/sh\n[ $(df -m --output=size / | tail -1) -gt 3000 ] && systemctl poweroff\n"}); err != nil {
		t.Fatal(err)
	}
	if end := testmachine.Run(t, p, d, 2, v1alpha1.GuestEnded); ptr.Deref(end.ExitCode, -1) != 0 {
		t.Errorf("the ended guest is %+v, want exit code 0", end)
	}
}
