//go:build linux

package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// lockDisk opens a disk, and waits until no loop device uses it. A loop device keeps the lock of the descriptor
// that it receives. It can outlive a killed helper by seconds, and a second mount would destroy the file system.
func lockDisk(ctx context.Context, path string) (*os.File, error) {
	disk, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err := filelock.Await(ctx, disk, filelock.Exclusive); err != nil {
		return nil, errors.Join(fmt.Errorf("the disk is still mounted: %w", err), disk.Close())
	}
	return disk, nil
}

func freeLoopDevice() (*os.File, error) {
	const remedy = "no loop device is available: run modprobe loop, and do not run this program in a container (%w)"
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, fmt.Errorf(remedy, err)
	}
	defer control.Close() //nolint:errcheck // nothing was written
	n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, fmt.Errorf(remedy, err)
	}
	device, err := os.OpenFile("/dev/loop"+strconv.Itoa(n), os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf(remedy, err)
	}
	return device, nil
}

// attach returns a loop device for a disk. The device detaches itself when it is closed and unmounted.
func attach(disk *os.File) (*os.File, error) {
	for {
		device, err := freeLoopDevice()
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &unix.LoopConfig{Fd: uint32(disk.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}})
		if err == nil {
			return device, nil
		}
		_ = device.Close()
		if !errors.Is(err, unix.EBUSY) { // EBUSY means that another process was faster.
			return nil, fmt.Errorf("%s: %w", device.Name(), err)
		}
	}
}

// mountDisk mounts a disk at rootDir, so that its owners are IDs of the given user namespace.
func mountDisk(ctx context.Context, path string, userNamespace *os.File) error {
	disk, err := lockDisk(ctx, path)
	if err != nil {
		return err
	}
	defer disk.Close() //nolint:errcheck // the loop device has its own reference
	device, err := attach(disk)
	if err != nil {
		return err
	}
	defer device.Close() //nolint:errcheck // the mount has its own reference
	// The explicit error policy overrides an image that asks for a panic, which would stop the host. For the
	// absence of nodev, see allowedDevices.
	if err := unix.Mount(device.Name(), rootDir, "ext4", 0, "discard,noinit_itable,errors=remount-ro"); err != nil {
		return fmt.Errorf("cannot mount the disk: check the kernel's log (%w)", err)
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, rootDir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(tree) //nolint:errcheck // nothing was written
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(userNamespace.Fd())}); err != nil {
		return fmt.Errorf("cannot map the disk's owners: use Linux 5.19 or later (%w)", err)
	}
	if err := unix.Unmount(rootDir, 0); err != nil {
		return err
	}
	return unix.MoveMount(tree, "", unix.AT_FDCWD, rootDir, unix.MOVE_MOUNT_F_EMPTY_PATH)
}
