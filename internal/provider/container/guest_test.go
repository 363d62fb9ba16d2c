//go:build e2e

package container_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// running is a guest with its provider.
type running struct {
	*testmachine.Rented
	t *testing.T
	p *supervisor.Provider
	g provider.Guest
}

func boot(t *testing.T, p *supervisor.Provider, dir, name string, w v1alpha1.Workload) *running {
	t.Helper()
	r := &running{Rented: testmachine.Rent(t, dir, name, w), t: t, p: p}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of %s: %s\nconsole: %s", name, r.Read(".log"), r.Read("/state/console.log"))
		}
	})
	r.apply()
	return r
}

// bootAlone starts a provider with one guest.
func bootAlone(t *testing.T, change ...func(*machinehost.Config)) *running {
	t.Helper()
	dir := t.TempDir()
	return boot(t, start(t, dir, change...), dir, "web", workload(t, dir))
}

func (r *running) apply() {
	r.t.Helper()
	r.g = testmachine.Run(r.t, r.p, r.Deployment, 1, v1alpha1.GuestRunning)
}

// sh runs a script that must succeed, and returns its output.
func (r *running) sh(script string) string {
	r.t.Helper()
	output, err := r.Shell(&r.g, script)
	require.NoError(r.t, err, "%s: %s", script, output)
	return strings.TrimSpace(output)
}

// eventually waits until a script succeeds.
func (r *running) eventually(script string) {
	r.t.Helper()
	testwait.Until(r.t, script, func() error {
		if output, err := r.Shell(&r.g, script); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		return nil
	})
}

// helper returns the ID of the guest's helper, or 0.
func (r *running) helper() int {
	for _, path := range testmachine.Helpers(r.t, r.Dir) {
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		return pid
	}
	return 0
}

func TestDebianBootsWithoutAFailedUnit(t *testing.T) {
	r := bootAlone(t)
	const healthy = "systemctl is-system-running --wait || ! systemctl --failed"
	require.Equal(t, "running", r.sh(healthy))
	require.Contains(t, r.sh("cat /etc/resolv.conf"), "nameserver 192.168.127.1")
	// Credentials require shared mounts, which systemd does not set up in a container.
	require.Equal(t, "value", r.sh(`systemd-run --quiet --pipe -p DynamicUser=yes -p SetCredential=key:value sh -c 'cat $CREDENTIALS_DIRECTORY/key'`))
	// needrestart evaluates its configuration as Perl, and matches these patterns against the names of units.
	require.Equal(t, "exempt", r.sh(`perl -e 'do "/etc/needrestart/conf.d/infra-guest.conf";
		"infra-guest.service" =~ /$_/ && !$nrconf{override_rc}{$_} and print "exempt" for keys %{$nrconf{override_rc}}'`))

	// Debian's published image has such lines, but a container has no partitions.
	r.sh(`printf 'PARTUUID=1b2f4c1a-0001 / ext4 rw,discard,x-systemd.growfs 0 1\nPARTUUID=1b2f4c1a-000f /boot/efi vfat defaults 0 2\n' >/etc/fstab`)
	helper := r.helper()
	r.sh("touch /run/before; echo kept >/root/file; systemd-run --on-active=1ms --timer-property=AccuracySec=1ms systemctl reboot")
	r.eventually("test ! -e /run/before")
	require.Equal(t, "running\nkept", r.sh(healthy+"; cat /root/file"))
	require.Equal(t, helper, r.helper(), "a reboot is not a crash")

	r.sh("systemctl stop ssh.service; test -d /run/sshd")
	r.sh("touch /root/high; chown 1000000:4000000 /root/high")
}

func TestAGuestWithoutItsAgentStillShutsDown(t *testing.T) {
	r := bootAlone(t, func(c *machinehost.Config) { c.ShutdownTimeout = 6 * time.Second })
	_, _ = r.Shell(&r.g, "systemctl stop --no-block infra-guest.service") // this ends the session
	testwait.Until(t, "the agent has stopped", func() error {
		if _, err := r.Shell(&r.g, "true"); err == nil {
			return errors.New("it still serves logins")
		}
		return nil
	})
	r.Spec.PowerState = v1alpha1.PowerStopped
	require.Equal(t, provider.ReasonStopped, testmachine.Run(t, r.p, r.Deployment, 1, v1alpha1.GuestStopped).Reason)

	r.Spec.PowerState = ""
	r.apply()
	r.sh(`systemd-run --property=TimeoutStopSec=1h sh -c 'trap "" TERM; touch /run/trapped; sleep 3600'`)
	r.eventually("test -e /run/trapped")
	r.Spec.PowerState = v1alpha1.PowerStopped
	require.Equal(t, provider.ReasonPowerCut, testmachine.Run(t, r.p, r.Deployment, 1, v1alpha1.GuestStopped).Reason)
}

func TestALargerStorageGrowsTheDisk(t *testing.T) {
	r := bootAlone(t)
	r.sh("echo kept >/root/file")
	for _, size := range []string{"4Gi", "3Gi"} {
		r.Spec.Workloads[0].Storage = new(resource.MustParse(size))
		r.Generation++
		r.apply()
		require.Equal(t, "kept", r.sh(`test $(df -m --output=size / | tail -1) -gt 3800 && cat /root/file`))
	}
}

// The helper is killed at random times while it copies the disk, boots, and serves a guest that writes.
func TestKillingTheHelperLosesNoDiskAndMountsNoneTwice(t *testing.T) {
	dir := t.TempDir()
	r := &running{Rented: testmachine.Rent(t, dir, "web", workload(t, dir)), t: t, p: start(t, dir)}
	plan, err := r.p.Plan(r.Deployment)
	require.NoError(t, err)
	disk := filepath.Join(r.Dir, "disk.ext4")
	watching, stop := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for watching.Err() == nil {
			// A device can detach while the list is read, so only a repeated result counts.
			if devices := loopDevices(disk); len(devices) > 1 && slices.Equal(devices, loopDevices(disk)) {
				t.Errorf("the disk is attached to %v", devices)
				return
			}
			time.Sleep(time.Millisecond)
		}
	})
	defer watcher.Wait()
	defer stop()
	kill := func() {
		if pid := r.helper(); pid != 0 {
			require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		}
		r.Await(r.p, "the helper's end", func(g *provider.Guest) bool { return g.Down })
	}
	for round := range 4 {
		for delay := 5 * time.Millisecond; delay < time.Second; delay *= 3 {
			require.NoError(t, r.p.Apply(t.Context(), r.Deployment, plan, 1))
			time.Sleep(delay + rand.N(delay))
			kill()
		}
		r.apply()
		require.Equal(t, strconv.Itoa(round), r.sh("cat /root/rounds 2>/dev/null | wc -l"))
		r.sh("echo >>/root/rounds; systemd-run sh -c 'while :; do head -c 50M /dev/zero >/root/noise; done'")
		kill()
	}
	testwait.Until(t, "the disk is detached", func() error {
		if devices := loopDevices(disk); len(devices) > 0 {
			return fmt.Errorf("it is attached to %v", devices)
		}
		return nil
	})
	output, err := exec.Command("e2fsck", "-f", "-n", disk).CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// loopDevices returns the loop devices that use a file.
func loopDevices(file string) []string {
	paths, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	return slices.DeleteFunc(paths, func(path string) bool {
		backing, _ := os.ReadFile(path)
		return strings.TrimSpace(string(backing)) != file
	})
}
