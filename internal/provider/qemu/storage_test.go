//go:build e2e

package qemu_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func TestALargerStorageGrowsTheDisk(t *testing.T) {
	dir := t.TempDir()
	r, p := testmachine.Rent(t, dir, "web", workload(t)), start(t, dir)
	g := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	r.Expect(&g, "echo kept >/root/file", "")
	for _, size := range []string{"512Mi", "128Mi"} {
		r.Spec.Workloads[0].Storage = new(resource.MustParse(size))
		r.Generation++
		g = testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
		r.Expect(&g, `df -m / | busybox awk 'END { print ($2 > 450 ? "grown" : $0) }'; cat /root/file`, "grown\nkept")
	}
}

func TestAStopReportsThatThePowerWasCut(t *testing.T) {
	dir := t.TempDir()
	r, hasty := testmachine.Rent(t, dir, "web", workload(t)), start(t, dir, func(c *machinehost.Config) { c.ShutdownTimeout = time.Second })
	testmachine.Run(t, hasty, r.Deployment, 1, v1alpha1.GuestRunning)
	_, emulator := processes(t, r)
	must(t, syscall.Kill(emulator, syscall.SIGSTOP))
	r.Spec.PowerState = v1alpha1.PowerStopped
	require.Equal(t, provider.ReasonPowerCut, testmachine.Run(t, hasty, r.Deployment, 1, v1alpha1.GuestStopped).Reason)

	p := start(t, dir)
	r.Spec.PowerState = ""
	testmachine.Run(t, p, r.Deployment, 2, v1alpha1.GuestRunning)
	r.Spec.PowerState = v1alpha1.PowerStopped
	require.Equal(t, provider.ReasonStopped, testmachine.Run(t, p, r.Deployment, 2, v1alpha1.GuestStopped).Reason)
}

func TestATenantCannotFillTheVolume(t *testing.T) {
	dir, w := testmachine.SmallDisk(t, "256m"), workload(t)
	w.Storage = new(resource.MustParse("1Gi"))
	filler := filepath.Join(dir, "filler")
	must(t, os.WriteFile(filler, make([]byte, 120<<20), 0o600))
	r, p := testmachine.Rent(t, dir, "web", w), start(t, dir, func(c *machinehost.Config) { c.Limits.DiskBandwidth = 20e6 })
	g := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	require.Empty(t, p.Health(t.Context(), []string{w.Image}))
	written := make(chan error, 1)
	go func() {
		_, err := r.Shell(&g, "busybox dd if=/dev/zero of=/root/file bs=1M count=110 conv=fsync")
		written <- err
	}()
	r.Await(p, "a pause", func(g *provider.Guest) bool { return g.Reason == provider.CodeHostDiskFull })
	space, err := freespace.Of(dir)
	must(t, err)
	require.Greater(t, space.Free, int64(1<<20), "free bytes while the guest is paused")
	require.Equal(t, provider.CodeHostDiskFull, p.Health(t.Context(), nil)[0].Code)

	must(t, os.Remove(filler))
	must(t, <-written)
	require.Empty(t, p.Health(t.Context(), nil))
}

func TestAReadOnlyVolumeIsNamed(t *testing.T) {
	dir := testmachine.SmallDisk(t, "64m")
	r, p := testmachine.Rent(t, dir, "web", workload(t)), start(t, dir)
	require.Empty(t, p.Health(t.Context(), nil))
	must(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	require.Equal(t, provider.CodeHostDiskReadOnly, p.Health(t.Context(), nil)[0].Code)
	plan, err := p.Plan(r.Deployment)
	must(t, err)
	code, _ := provider.CodeOf(p.Apply(t.Context(), r.Deployment, plan, 1))
	require.Equal(t, provider.CodeHostDiskReadOnly, code)
	must(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, ""))
	require.Empty(t, p.Health(t.Context(), nil))
}

func TestAMachineReportsThatItHasRunOut(t *testing.T) {
	dir := t.TempDir()
	testmachine.Rent(t, dir, "web", workload(t)).RunOut(t, start(t, dir))
}
