//go:build e2e

package container_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// The image has an apt repository on its disk. See hack/test-service-images.sh.
func TestAGuestUpgradesItsBootLoaderAndItsServices(t *testing.T) {
	const (
		apt       = "DEBIAN_FRONTEND=noninteractive apt-get -qq --no-install-recommends "
		published = "apparmor cloud-initramfs-growroot libnss-resolve polkitd systemd-resolved systemd-timesyncd unattended-upgrades uuid-runtime"
		upgraded  = "grub-cloud-amd64 grub-pc-bin grub-efi-amd64-bin grub2-common systemd udev docker.io docker-cli"
	)
	dir := t.TempDir()
	image, _ := source(t, bin("machine/services-bare.qcow2"))
	r := boot(t, start(t, dir), dir, "web", v1alpha1.Workload{Image: image, Storage: new(resource.MustParse("5Gi"))})
	r.sh(apt + "update && " + apt + "install docker.io docker-cli " + published)
	r.sh(apt + "install --reinstall " + upgraded)
	r.restart()
	require.Equal(t, "running", r.sh("systemctl is-system-running --wait || ! systemctl --failed"))
	r.sh("docker run --rm --init --read-only redis:8 redis-server --version")

	// This is the state in which an upgrade has left a guest of 12f41927.
	r.sh("touch /etc/grub.d/enable_cloud; ! " + apt + "install --reinstall grub-cloud-amd64 && ! " + apt + "install bash")
	r.restart()
	require.Empty(t, r.sh(apt+"install crun >/dev/null 2>&1 && dpkg --audit"))
}

func TestTemporaryFilesDoNotExhaustTheMemory(t *testing.T) {
	r := bootAlone(t)
	r.sh("touch /run/same-boot; systemd-run --unit bystander sleep 1000; systemctl start user-runtime-dir@0")
	const fill = "head -c 400M /dev/zero >%s/download; true"
	for _, dir := range []string{"/dev", "/run", "/run/user/0"} {
		require.Contains(t, r.sh(fmt.Sprintf(fill+"; rm %[1]s/download", dir)), "No space left", dir)
	}
	for _, dir := range []string{"/tmp", "/dev/shm"} { // Both stay full.
		require.Contains(t, r.sh(fmt.Sprintf(fill, dir)), "No space left", dir)
	}
	r.sh("test -e /run/same-boot && systemctl is-active bystander")
}

func TestAnOrdinaryUserCanPing(t *testing.T) {
	bootAlone(t).sh("runuser -u www-data -- ping -c 1 192.168.127.1")
}

func TestAGuestHasItsOwnMachineAndBoot(t *testing.T) {
	const machineID, bootID = "cat /etc/machine-id", "cat /proc/sys/kernel/random/boot_id"
	dir := t.TempDir()
	p, w := start(t, dir), workload(t, dir)
	r, other := boot(t, p, dir, "web", w), boot(t, p, dir, "other", w)
	machine, first := r.sh(machineID), r.sh(bootID)
	require.NotEqual(t, other.sh(machineID), machine)
	require.NotEqual(t, other.sh(bootID), first)
	r.sh("systemctl is-system-running --wait; journalctl --sync")

	restarted := time.Now()
	r.restart()
	require.Equal(t, machine, r.sh(machineID))
	require.NotEqual(t, first, r.sh(bootID))
	r.sh("journalctl --boot=" + strings.ReplaceAll(first, "-", "") + " --quiet | grep -q . && journalctl --boot=-1 --lines=1")
	uptime, err := strconv.ParseFloat(r.sh("cut -d ' ' -f 1 /proc/uptime"), 64)
	require.NoError(t, err)
	require.Less(t, uptime, time.Since(restarted).Seconds()+1, "the offset of the clock has whole seconds")
	// Rootless containers mount their own /proc.
	r.sh("unshare --user --map-root-user --pid --fork --mount-proc true")
}

func TestADiskThatCannotGrowIsReported(t *testing.T) {
	programs := t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(programs), 0o755))
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	r := bootAlone(t)
	failing := filepath.Join(programs, "resize2fs")
	require.NoError(t, os.WriteFile(failing, []byte("#!/bin/sh\ngrep -E '^(Uid|CapPrm)' /proc/self/status; exit 1\n"), 0o755))
	r.Spec.Workloads[0].Storage = new(resource.MustParse("3Gi"))
	r.Generation++
	r.apply()
	require.Equal(t, provider.CodeDiskNotGrown, r.g.Reason)
	require.Contains(t, r.Read(".log"), "CapPrm:\t0000000000000000", "a program that reads the guest's disk must have no privileges")
	require.NotContains(t, r.Read(".log"), "Uid:\t0")

	require.NoError(t, os.Remove(failing))
	r.restart()
	require.Empty(t, r.g.Reason)
	r.sh("test $(df -m --output=size / | tail -1) -gt 2800")
}

// restart shuts the guest down, and starts it with a new helper.
func (r *running) restart() {
	r.t.Helper()
	r.Spec.RestartToken += "x"
	r.Generation++
	r.apply()
}

// stop shuts the guest down. The next call of apply starts it.
func (r *running) stop() {
	r.t.Helper()
	r.Spec.PowerState = v1alpha1.PowerStopped
	plan, err := r.p.Plan(r.Deployment)
	require.NoError(r.t, err)
	require.NoError(r.t, r.p.Apply(r.t.Context(), r.Deployment, plan, 1))
	r.Await(r.p, "the stop", func(g *provider.Guest) bool { return g.Phase == v1alpha1.GuestStopped })
	r.Spec.PowerState = ""
}
