//go:build linux

// Package boot boots a virtual machine from a kernel and an initrd. It initializes the persistent
// disk with the contents of the initrd.
package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/disk"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	// root is the mount point of the disk until the disk becomes the root file system.
	root = "/infra-disk"
	// seed is the path of the meta-data file in the initrd. The file is copied to agentSeed on the
	// disk.
	seed      = "/infra-seed/meta-data"
	agentSeed = "/var/lib/infra-guest/seed/meta-data"
	agent     = "/usr/local/sbin/infra-guest"

	path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// Boot runs as the first process of the machine. It makes the disk the root file system, and then
// executes the agent with args.
func Boot(args ...string) error {
	if err := os.Setenv("PATH", path); err != nil { // the kernel does not set a PATH
		return err
	}
	for _, step := range []struct {
		what string
		do   func() error
	}{
		{"kernel file systems", mountKernel},
		{"disk", mountDisk},
		{"files", func() error { return disk.Fill("/", root, false) }},
		{"agent", install},
		{"root", changeRoot},
		{"network", connect},
	} {
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
	}
	return unix.Exec(agent, args, []string{"PATH=" + path, "HOME=/root"})
}

// mount mounts a virtual file system, such as proc or tmpfs.
func mount(kind, target, data string) error {
	if err := os.MkdirAll(target, 0o755); err != nil { //nolint:gosec // the standard mode
		return err
	}
	err := unix.Mount(kind, target, kind, unix.MS_NOSUID, data)
	if errors.Is(err, unix.EBUSY) { // already mounted
		return nil
	}
	return err
}

func mountKernel() error {
	return errors.Join(mount("devtmpfs", "/dev", ""), mount("proc", "/proc", ""), mount("sysfs", "/sys", ""))
}

// diskTime is how long the kernel may take to find the disk.
const diskTime = 30 * time.Second

func mountDisk() error {
	for _, driver := range []string{"virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "virtio_rng"} {
		_ = exec.Command("modprobe", driver).Run() //nolint:gosec,noctx // a quick, fixed command; it may fail if the driver is built in
	}
	const device = "/dev/vda"
	for end := time.Now().Add(diskTime); ; time.Sleep(10 * time.Millisecond) {
		_, err := os.Stat(device)
		if err == nil {
			break
		}
		if time.Now().After(end) {
			return fmt.Errorf("%w: does the initrd have the drivers virtio_pci and virtio_blk, and modprobe?", err)
		}
	}
	if err := os.MkdirAll(root, 0o755); err != nil { //nolint:gosec // the standard mode
		return err
	}
	if err := unix.Mount(device, root, "ext4", 0, ""); err != nil {
		return err
	}
	if err := growFileSystem(device, root); err != nil { // The machine can run with the previous size.
		fmt.Fprintln(os.Stderr, "infra-guest: failed to grow the file system:", err)
	}
	return nil
}

// install copies the agent and its seed to the disk at every boot, because they may have changed.
func install() error {
	for _, dir := range []string{filepath.Dir(agentSeed), filepath.Dir(agent), "/dev", "/proc", "/sys", "/run", "/tmp"} {
		if err := os.MkdirAll(root+dir, 0o755); err != nil { //nolint:gosec // the standard mode
			return err
		}
	}
	if err := os.Chmod(root+"/tmp", 0o777|fs.ModeSticky); err != nil {
		return err
	}
	for from, to := range map[string]string{seed: agentSeed, "/proc/self/exe": agent} {
		content, err := os.ReadFile(from)
		if err == nil {
			err = replace(root+to, content)
		}
		if err != nil {
			return err
		}
	}
	return writeDefaultEtc()
}

// replace writes a file on the disk. If the disk is full, it mounts a copy in memory over the earlier file, so that
// the owner can log in and free some space.
func replace(path string, content []byte) error {
	err := atomicfile.Write(path, content, 0o755)
	if !errors.Is(err, unix.ENOSPC) {
		return err
	}
	inMemory := "/dev/.infra-boot-" + filepath.Base(path)
	if err := os.WriteFile(inMemory, content, 0o755); err != nil { //nolint:gosec // every user runs the agent
		return err
	}
	return unix.Mount(inMemory, path, "", unix.MS_BIND, "")
}

// writeDefaultEtc creates the files /etc/passwd, /etc/group and /etc/hosts if the initrd did not
// provide them. It also replaces empty files, because no login works without an entry for root.
func writeDefaultEtc() error {
	for name, content := range map[string]string{
		"passwd": "root:x:0:0:root:/root:/bin/sh\n", "group": "root:x:0:\n", "hosts": "127.0.0.1 localhost\n::1 localhost\n",
	} {
		path := root + "/etc/" + name
		if info, err := os.Lstat(path); err == nil && info.Size() > 0 {
			continue
		}
		if err := atomicfile.Write(path, []byte(content), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// changeRoot makes the disk the root file system, and frees the memory of the initrd.
func changeRoot() error {
	for _, name := range []string{"/dev", "/proc", "/sys"} {
		if err := unix.Mount(name, root+name, "", unix.MS_MOVE, ""); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	left, err := os.ReadDir("/")
	if err != nil {
		return err
	}
	for _, e := range left {
		if path := "/" + e.Name(); path != root {
			_ = os.RemoveAll(path) // a failure only wastes some memory
		}
	}
	if err := os.Chdir(root); err != nil {
		return err
	}
	if err := unix.Mount(".", "/", "", unix.MS_MOVE, ""); err != nil {
		return err
	}
	if err := unix.Chroot("."); err != nil {
		return err
	}
	if err := os.Chdir("/"); err != nil {
		return err
	}
	return errors.Join(mount("tmpfs", "/run", "mode=755"), mount("devpts", "/dev/pts", "ptmxmode=0666,mode=0620"), mount("tmpfs", "/dev/shm", "mode=1777"))
}
