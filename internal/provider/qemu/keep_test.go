//go:build e2e

package qemu_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// The test creates a machine from the provider's default image, and then keeps the machine's disk.
// It deletes the image, and starts a provider that has no default image. It must still be possible
// to undelete the machine.
func TestAKeptMachineOutlivesItsImage(t *testing.T) {
	dir, image, w := t.TempDir(), filepath.Join(t.TempDir(), "image"), workload(t)
	require.NoError(t, os.Symlink(bin(t, "machine"), image))
	w.Image = ""
	r, p := testmachine.Rent(t, dir, "web", w), start(t, dir, func(c *machinehost.Config) { c.Image = "file://" + image })
	g := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	r.Expect(&g, "echo unsynced > /root/file", "")
	require.NoError(t, p.Keep(t.Context(), r.Ref, 1, time.Now().Add(time.Hour)))
	require.NoError(t, os.Remove(image))

	p = start(t, dir)
	r.Name, r.Identity, r.Spec.KeptDisk = "heir", "heir", "web"
	require.NoError(t, p.Undelete(t.Context(), r.Deployment, 1))
	g = testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	r.Expect(&g, "cat /root/file", "unsynced")
}

// A kept disk is the disk of a guest that has ended. The provider evicts kept disks when the host's
// file system fills up. In this test, the file system is already full when Keep is called. Keep
// must preserve the new disk, and evict an older kept disk instead.
func TestKeptDisksOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=512m"); err != nil {
		t.Fatalf("this test mounts a file system: run it as root: %v", err)
	}
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	fillDisk := func() {
		require.Error(t, exec.CommandContext(t.Context(), "sh", "-c", `cat /dev/zero >> "$0"`, filepath.Join(dir, "filler")).Run())
	}
	old, second, last := testmachine.Rent(t, dir, "old", workload(t)), testmachine.Rent(t, dir, "second", workload(t)), testmachine.Rent(t, dir, "last", workload(t))
	p, until := start(t, dir), time.Now().Add(time.Hour)
	for _, r := range []*testmachine.Rented{old, second, last} {
		testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	}
	require.NoError(t, p.Keep(t.Context(), old.Ref, 1, until))
	require.NoError(t, p.Close()) // A closed provider does not watch the free space, so only Keep can evict.

	fillDisk()
	require.NoError(t, p.Keep(t.Context(), second.Ref, 1, until))
	require.Equal(t, []string{filepath.Join(dir, "kept", "default", "second")}, names(t, filepath.Join(dir, "kept", "*", "*")))

	fillDisk()
	watcher := start(t, dir)
	testwait.Until(t, "an eviction", func() error {
		if kept := names(t, filepath.Join(dir, "kept", "*", "*")); len(kept) > 0 {
			return fmt.Errorf("the kept disks are %q, want none", kept)
		}
		return nil
	})
	require.NoError(t, watcher.Close())

	fillDisk()
	err := p.Keep(t.Context(), last.Ref, 1, until)
	o, failed := p.Observe(t.Context(), last.Ref)
	require.NoError(t, errors.Join(err, failed))
	require.Equal(t, &provider.Ledger{Ref: last.Ref, Token: 1, Generation: 1, Fingerprint: o.Ledger.Fingerprint, Applied: true, Deleting: true, Deleted: true}, o.Ledger)
}
