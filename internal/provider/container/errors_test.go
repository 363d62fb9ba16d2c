//go:build e2e

package container_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/container"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func TestAHostThatCannotRunContainersGetsTheRemedy(t *testing.T) {
	const check = ` "$0" --agent "$1" --check`
	for script, remedy := range map[string]string{
		"PATH=/usr/bin; mount --bind /dev/null /usr/bin/crun; exec":    "install the package crun",
		"mount --bind /dev/null $(readlink -f /sbin/resize2fs); exec":  "install the package e2fsprogs",
		"mount --bind /dev/null /dev/loop-control; exec":               "run modprobe loop",
		"mount -t tmpfs none /dev/net; exec":                           "run modprobe tun",
		"mount -t tmpfs none /sys/fs/cgroup; exec":                     "add systemd.unified_cgroup_hierarchy=1",
		"exec setpriv --bounding-set -sys_admin --inh-caps -sys_admin": "run as root, and not in an unprivileged container",
	} {
		output, err := exec.Command("unshare", "--mount", "sh", "-ec", script+check, bin("infra-container"), bin("infra-guest")).CombinedOutput()
		require.Error(t, err, script)
		require.Contains(t, string(output), remedy, script)
	}
}

// The test runs itself on a host that claims to have systemd, but on which nothing answers.
func TestAFailedScopeIsReported(t *testing.T) {
	const inside = "TEST_WITH_BROKEN_SYSTEMD"
	if os.Getenv(inside) == "" {
		output, err := exec.Command("unshare", "--mount", "sh", "-ec",
			`mount -t tmpfs none /run; mkdir -p /run/systemd/system; `+inside+`=1 exec "$0" -test.run "^$1$"`, os.Args[0], t.Name()).CombinedOutput()
		require.NoError(t, err, "%s", output)
		return
	}
	problems := start(t, t.TempDir()).Health(t.Context(), nil)
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Message, "systemd-run --scope")
}

func TestAMissingCrunIsReportedAndKeepsTheProvider(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	c := machinehost.Config{Config: supervisor.Config{Dir: t.TempDir(), Agent: bin("infra-guest")}}
	_, err := container.New(c)
	require.ErrorContains(t, err, "install the package crun")
	problems := start(t, c.Dir, func(c *machinehost.Config) { c.TolerateMissingPrograms = true }).Health(t.Context(), nil)
	require.Len(t, problems, 1)
	require.Equal(t, provider.CodeSandboxUnavailable, problems[0].Code)
	require.Contains(t, problems[0].Message, "install the package crun")
}

func TestAnUnusableImageIsRefusedWithTheRemedy(t *testing.T) {
	const ext4 = `; mke2fs -q -t ext4 -d root raw 8M; qemu-img convert -O qcow2 raw image`
	for script, remedy := range map[string]string{
		"echo 'not found, says a proxy' >image":                         "use a cloud image in qcow2 format",
		"qemu-img create -q -f qcow2 image 8M":                          "is not ext4",
		"qemu-img create -q -f qcow2 -u -F raw -b /etc/passwd image 8M": "backing file",
		"mkdir root" + ext4:                                             "systemd does not run from this image",
		"mkdir -p root/lib/systemd; head -c 99 /dev/zero | install /dev/stdin root/lib/systemd/systemd" + ext4: "Debian's cloud image for " + runtime.GOARCH,
	} {
		dir := t.TempDir()
		output, err := exec.Command("sh", "-ec", `cd "$0"; `+script, dir).CombinedOutput()
		require.NoError(t, err, "%s", output)
		image, _ := source(t, filepath.Join(dir, "image"))
		r, p := testmachine.Rent(t, dir, "web", v1alpha1.Workload{Image: image}), start(t, dir)
		plan, err := p.Plan(r.Deployment)
		require.NoError(t, err)
		testwait.Until(t, "the import", func() error {
			if err = p.Apply(t.Context(), r.Deployment, plan, 1); errors.As(err, new(*provider.PendingError)) {
				return err
			}
			return nil
		})
		code, refused := provider.CodeOf(err)
		require.True(t, refused && code == provider.CodeImageUnknown, "%s: %v", script, err)
		require.Contains(t, p.Health(t.Context(), []string{image})[0].Message, remedy, script)
	}
	_, err := start(t, t.TempDir()).Plan(testmachine.Rent(t, "", "web", v1alpha1.Workload{Image: "file://" + bin("machine")}).Deployment)
	require.ErrorContains(t, err, "a container cannot boot a kernel")
}
