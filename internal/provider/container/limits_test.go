//go:build e2e

package container_test

import (
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func TestAGuestStaysInsideItsLimits(t *testing.T) {
	r := bootAlone(t)
	t.Run("memory", func(t *testing.T) {
		const allocate = `perl -e '$a = "x"; $a x= %d << 20' 2>/dev/null; echo $?`
		require.Equal(t, "0", r.sh(fmt.Sprintf(allocate, 100)))
		require.Contains(t, r.sh(fmt.Sprintf(allocate, 400)), "137", "the kernel must kill the process")
	})
	t.Run("CPU", func(t *testing.T) {
		require.Greater(t, runtime.NumCPU(), 1, "one core cannot show the limit")
		// The result is the CPU time of four busy processes, divided by the elapsed time.
		cores, err := strconv.ParseFloat(r.sh(`perl -e '$end = time + 4; for (1..4) { next if fork; 1 while time < $end; exit }
			1 while wait > 0; @t = times; print(($t[2] + $t[3]) / 4)'`), 64)
		require.NoError(t, err)
		require.Less(t, cores, 1.1)
	})
	t.Run("processes", func(t *testing.T) {
		// The shell leaves the agent's unit, which has a lower limit of its own. Threads need less memory than processes.
		started, err := strconv.Atoi(r.sh(`echo $$ >/sys/fs/cgroup/init.scope/cgroup.procs; python3 -c '
import os, threading, time
threading.stack_size(65536)
try:
    while threading.active_count() < 3000: threading.Thread(target=time.sleep, args=(60,)).start()
except RuntimeError: pass
print(threading.active_count(), flush=True); os._exit(0)'`))
		require.NoError(t, err)
		require.InDelta(t, 2000, started, 48)
	})
	t.Run("the limits are not the guest's to change", func(*testing.T) {
		for _, file := range []string{"memory.max", "cpu.max", "pids.max", "cgroup.max.descendants"} {
			r.sh("! echo max >/sys/fs/cgroup/" + file)
		}
	})
	t.Run("its own disk", func(t *testing.T) {
		require.Contains(t, r.sh("fallocate -l 3G /root/filler; cat /dev/zero >/root/rest; true"), "No space left")
		info, err := os.Stat(filepath.Join(r.Dir, "disk.ext4"))
		require.NoError(t, err)
		require.LessOrEqual(t, info.Size(), int64(2<<30))
		r.Spec.RestartToken, r.Generation = "again", 2
		r.apply()
		r.sh("rm /root/filler /root/rest && echo free >/root/file")
	})
}

func TestAGuestSeesNothingOfTheHostOrOfOtherGuests(t *testing.T) {
	dir := t.TempDir()
	p, w := start(t, dir), workload(t, dir)
	first, second := boot(t, p, dir, "first", w), boot(t, p, dir, "second", w)
	const name = "private-file"
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o644))
	second.sh("touch /root/" + name + " /run/" + name + " /dev/shm/" + name + "; systemd-run sleep 86399")
	first.sh("touch /run/own-file; mount -t tmpfs own-mount /mnt")
	require.Equal(t, "/run/own-file", first.sh("find / -fstype proc -prune -o -path /sys -prune -o '(' -name own-file -o -name "+name+" -o -type b ')' -print"))
	first.sh("! pgrep -f 'sleep 8639[9]|infra-containe[r]'")
	for _, refused := range []string{
		"mknod /root/disk b 7 0", "mount -o remount,rw /run/infra-host && touch /run/infra-host/file", "chmod 777 /run/infra-host/infra-guest",
		"sysctl -w vm.swappiness=$(sysctl -n vm.swappiness) 2>&1 | grep -q '^vm.swappiness ='", "dmesg --syslog",
		"setpriv --reuid 65534 test -w /run/infra-host/line",
	} {
		_, err := first.Shell(&first.g, refused)
		require.Error(t, err, refused)
	}

	const hostID = "awk '{ print $2 }' /proc/self/uid_map"
	require.NotEqual(t, first.sh(hostID), second.sh(hostID))
	links, err := exec.Command("pgrep", "-f", "^infra-container link .*"+dir).Output()
	require.NoError(t, err)
	for pid := range strings.FieldsSeq(string(links)) {
		status, err := os.ReadFile("/proc/" + pid + "/status")
		require.NoError(t, err)
		require.Contains(t, string(status), "CapPrm:\t0000000000000000", "the network must run without privileges")
		require.NotContains(t, string(status), "Uid:\t0")
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	require.NoError(t, err)
	require.NotContains(t, string(mounts), "infra-container")
	helper, err := os.ReadFile(fmt.Sprint("/proc/", first.helper(), "/mountinfo"))
	require.NoError(t, err)
	require.NotContains(t, string(helper)+string(mounts), "own-mount")
}

// In this test, the guest connects only to a server that the test starts on the host's own address.
func TestTheNetworkFollowsTheHostsPolicy(t *testing.T) {
	dir := t.TempDir()
	w := workload(t, dir)
	w.Ports = []v1alpha1.WorkloadPort{{Name: "echo", Port: 8080}}
	url, own := testmachine.PrivateServer(t)
	reach := func(c *machinehost.Config) { c.Reach = []netip.Prefix{own} }
	first := start(t, dir, reach, func(c *machinehost.Config) { c.StopGuestsOnExit = false })
	t.Cleanup(func() { assert.NoError(t, start(t, dir).Close()) })
	r := boot(t, first, dir, "web", w)
	r.sh("curl -fsS " + url)

	r.sh(`systemd-run python3 -c 'import socket; s = socket.create_server(("", 8080))
while True: c, peer = s.accept(); c.send(peer[0].encode()); c.close()'`)
	r.eventually("ss -Hltn sport = 8080 | grep -q .")
	conn, err := machinehost.Dialer(0)(t.Context(), testmachine.Address(&r.g, "echo"), netip.MustParseAddr("203.0.113.9"))
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // the reply is checked
	client, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Equal(t, "203.0.113.9", string(client))

	helper := r.helper()
	require.NoError(t, first.Close())
	r.p = start(t, dir, reach, func(c *machinehost.Config) { c.Deny = []netip.Prefix{own} })
	r.eventually("! curl -fsS " + url)
	r.apply()
	require.Equal(t, helper, r.helper(), "the next provider must take the running guest over")
}

// When the host's disk is full, a guest must be paused without losing a write.
func TestAFullHostDiskPausesTheGuest(t *testing.T) {
	dir := testmachine.SmallDisk(t, "1600m")
	r := boot(t, start(t, dir), dir, "web", workload(t, dir))
	space, err := freespace.Of(dir)
	require.NoError(t, err)
	filler := filepath.Join(dir, "filler")
	require.NoError(t, exec.Command("fallocate", "-l", fmt.Sprint(space.Usable()-100<<20), filler).Run())
	written := make(chan error, 1)
	go func() {
		_, err := r.Shell(&r.g, "head -c 500M /dev/urandom | tee /root/file | md5sum >/root/sum && sync")
		written <- err
	}()
	r.Await(r.p, "a pause", func(g *provider.Guest) bool { return g.Reason == provider.CodeHostDiskFull && !g.Down })
	require.NoError(t, exec.Command("sync").Run())
	space, err = freespace.Of(dir)
	require.NoError(t, err)
	require.Greater(t, space.Free, int64(1<<20), "free bytes while the guest is paused")

	require.NoError(t, os.Remove(filler))
	require.NoError(t, <-written)
	r.Spec.RestartToken, r.Generation = "again", 2
	r.apply()
	r.sh("md5sum -c /root/sum </root/file && touch /root/writable")
}

func TestANewGuestTakesTheSpareDiskWhichGivesWayToGuests(t *testing.T) {
	dir := testmachine.SmallDisk(t, "6g")
	p, w := start(t, dir), workload(t, dir)
	spare := machine.Spare(filepath.Join(dir, "images", filepath.Base(debian.file)))
	awaitSpare := func() (info os.FileInfo) {
		testwait.Until(t, "a spare disk", func() (err error) {
			info, err = os.Stat(spare)
			return err
		})
		return info
	}
	boot(t, p, dir, "first", w)
	taken := awaitSpare()
	second := boot(t, p, dir, "second", w)
	disk, err := os.Stat(filepath.Join(second.Dir, machine.ContainerDisk))
	require.NoError(t, err)
	require.True(t, os.SameFile(taken, disk))

	awaitSpare()
	space, err := freespace.Of(dir)
	require.NoError(t, err)
	require.NoError(t, exec.Command("fallocate", "-l", fmt.Sprint(space.Usable()-100<<20), filepath.Join(dir, "filler")).Run())
	second.sh("head -c 300M /dev/urandom >/root/file && sync")
	require.NoFileExists(t, spare)
}

func TestAGuestReportsThatItHasRunOut(t *testing.T) {
	dir := t.TempDir()
	testmachine.Rent(t, dir, "web", workload(t, dir)).RunOut(t, start(t, dir))
}
