//go:build e2e

package container_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// editDisk runs commands of debugfs on the disk of a stopped guest.
func (r *running) editDisk(commands string) {
	r.t.Helper()
	cmd := exec.Command("debugfs", "-w", "-f", "-", filepath.Join(r.Dir, "disk.ext4"))
	cmd.Stdin = strings.NewReader(commands)
	output, err := cmd.CombinedOutput()
	require.NoError(r.t, err, "%s", output)
}

// unifiedGroup returns the directory of cgroup v2 that contains the groups of all guests.
func unifiedGroup() string {
	if _, err := os.Stat("/sys/fs/cgroup/unified"); err == nil {
		return "/sys/fs/cgroup/unified/infra-container"
	}
	return "/sys/fs/cgroup/infra-container"
}

func TestDeviceFilesOfAnImageLeadNowhere(t *testing.T) {
	r := bootAlone(t)
	r.stop()
	r.editDisk("mknod block b 7 0\nmknod character c 10 237\nmknod zero c 1 5\n")
	r.apply()
	for _, device := range []string{"/block", "/character"} {
		require.Contains(t, r.sh("chmod 600 "+device+"; head -c 0 "+device+"; true"), "Operation not permitted", device)
	}
	r.sh("chmod 600 /zero; head -c 1 /zero >/dev/null && script -qec true /dev/null")
}

func TestAMountPointMustBeADirectory(t *testing.T) {
	r := bootAlone(t)
	r.sh("mount --bind / /mnt; rm -rf /mnt/dev/*")
	r.stop()
	r.editDisk("rmdir dev\nsymlink dev " + t.TempDir() + "\n")
	plan, err := r.p.Plan(r.Deployment)
	require.NoError(t, err)
	require.NoError(t, r.p.Apply(t.Context(), r.Deployment, plan, 1))
	r.Await(r.p, "the helper's end", func(g *provider.Guest) bool { return g.Down })
	require.Contains(t, r.Read(".log"), "/dev on the guest's disk is not a directory")
}

// The programs only create sockets, and connect to nothing.
func TestOnlyTheSocketFamiliesOfServicesExist(t *testing.T) {
	const unix, inet, inet6, netlink, packet = "1", "2", "10", "16", "17"
	r := bootAlone(t)
	require.Equal(t, strings.Join([]string{unix, inet, inet6, netlink, packet}, " "), r.sh(`python3 -c '
import errno, socket
for family in range(64):
    try: socket.socket(family, socket.SOCK_RAW)
    except OSError as e:
        if e.errno == errno.EAFNOSUPPORT: continue
    print(family, end=" ")'`))

	require.Equal(t, "amd64", runtime.GOARCH, "the test image is for amd64")
	program := filepath.Join(t.TempDir(), "sockets")
	build := exec.Command("go", "build", "-ldflags=-s", "-o", program, "./testdata/sockets")
	build.Env = append(os.Environ(), "GOARCH=386")
	output, err := build.CombinedOutput()
	require.NoError(t, err, "%s", output)
	content, err := os.ReadFile(program)
	require.NoError(t, err)
	for text := base64.StdEncoding.EncodeToString(content); text != ""; {
		n := min(len(text), 100_000) // the limit of one argument
		r.sh("echo " + text[:n] + " >>/root/sockets.txt")
		text = text[n:]
	}
	require.Equal(t, "socket(AF_INET) true\nsocket(AF_VSOCK) false\nsocketcall(AF_VSOCK) false",
		r.sh("cd /root; base64 -d sockets.txt | install /dev/stdin sockets; ./sockets"))
}

func TestAGuestDoesNotInheritAFrozenGroup(t *testing.T) {
	r := bootAlone(t)
	firstID := r.sh("awk '{ print $2 }' /proc/self/uid_map")
	r.stop()
	// A process that does not exit keeps the group of a killed helper alive.
	stuck, old := exec.Command("sleep", "1000"), filepath.Join(unifiedGroup(), firstID)
	require.NoError(t, stuck.Start())
	t.Cleanup(func() {
		_ = stuck.Process.Kill()
		_ = stuck.Wait()
		_ = os.Remove(old)
	})
	require.NoError(t, os.Mkdir(old, 0o755))
	require.NoError(t, os.WriteFile(old+"/cgroup.procs", []byte(strconv.Itoa(stuck.Process.Pid)), 0))
	require.NoError(t, os.WriteFile(old+"/cgroup.freeze", []byte("1"), 0))
	r.apply()
	r.sh("true")
}

func TestGuestsGetAShareOfTheHostsTerminalsAndProcesses(t *testing.T) {
	opened, err := strconv.Atoi(bootAlone(t).sh(`python3 -c '
import os
terminals = []
try:
    while len(terminals) < 600: terminals.append(os.open("/dev/ptmx", os.O_RDWR))
except OSError: pass
print(len(terminals))'`))
	require.NoError(t, err)
	require.Equal(t, 128, opened, "the host has 4096 by default")

	// The first path is that of cgroup v1.
	output, err := exec.Command("sh", "-c", `cat /sys/fs/cgroup/pids/infra-container/pids.max /sys/fs/cgroup/infra-container/pids.max 2>/dev/null
		cat /proc/sys/kernel/pid_max`).Output()
	require.NoError(t, err)
	var allGuests, host int
	_, err = fmt.Sscan(string(output), &allGuests, &host)
	require.NoError(t, err, "%s", output)
	require.LessOrEqual(t, allGuests, host/2)
}
