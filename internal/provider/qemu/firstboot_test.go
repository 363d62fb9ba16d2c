//go:build e2e

package qemu_test

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const firstBootUserData = `#cloud-config
write_files:
- {path: /var/lib/cloud/scripts/per-once/new, permissions: '0755', content: "#!/bin/sh\necho once >>/root/order"}
runcmd: [sleep 3, echo run >>/root/order]
`

// User data usually arrives during the first boot, while cloud-init is still running. In that case,
// `cloud-init status --wait` must not return until the user data has run. The test also uses this
// guest to check the clock after a pause.
func TestDebianReceivesUserDataWhileItBoots(t *testing.T) {
	image, dir := bin(t, "machine/cloud.qcow2"), testmachine.SmallDisk(t, "900m")
	r, p := testmachine.Rent(t, dir, "web", v1alpha1.Workload{Image: "file://" + image + "#sha256=" + digest(t, "sha256", image)}), start(t, dir)
	g := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	c := dial(t, &g, r.Key)
	_, err := c.Configure(t.Context(), guest.Configuration{InstanceID: "one", UserData: firstBootUserData})
	must(t, err)
	must(t, c.Close())
	r.Expect(&g, "cloud-init status --wait; cat /root/order; systemctl is-active cloud-final", "status: done\nonce\nrun\nactive\n")
	checkClockAfterPause(t, dir, p, r, &g)
}
