//go:build linux

package system

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// prepareDisk creates the guest's disk, or enlarges it. It never shrinks a disk.
func (b *boot) prepareDisk(ctx context.Context, paused machine.PauseMarker) error {
	next := b.Disk + ".new"
	if err := os.RemoveAll(next); err != nil { // A helper that was killed has left it.
		return err
	}
	defer os.Remove(next) //nolint:errcheck // on success, the file has been renamed
	info, err := os.Stat(b.Disk)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return b.createDisk(ctx, next, paused)
	case err != nil:
		return err
	case info.Size() < b.Spec.Disk:
		err = b.growDisk(ctx, next)
	}
	if ctx.Err() == nil { // The guest can run with the previous size.
		b.ReportGrowth(err)
	}
	return nil
}

// createDisk takes the image's spare copy, or else copies the image as soon as the host has room for it.
func (b *boot) createDisk(ctx context.Context, next string, paused machine.PauseMarker) error {
	if os.Rename(machine.Spare(b.Spec.Image), next) == nil {
		return b.replaceDisk(ctx, next)
	}
	defer paused.Set(false)
	for !b.fits(b.Spec.Image) && ctx.Err() == nil {
		paused.Set(true)
		time.Sleep(time.Second)
	}
	if err := run(ctx, "cp", "--reflink=auto", b.Spec.Image, next); err != nil {
		return err
	}
	return b.replaceDisk(ctx, next)
}

// growDisk works on a copy, because an interrupted resize2fs damages a file system.
func (b *boot) growDisk(ctx context.Context, next string) error {
	disk, err := lockDisk(ctx, b.Disk)
	if err != nil {
		return err
	}
	defer disk.Close() //nolint:errcheck // nothing was written
	if !b.fits(b.Disk) {
		return unix.ENOSPC
	}
	if err := run(ctx, "cp", "--reflink=auto", b.Disk, next); err != nil {
		return err
	}
	// The journal may be unfinished. The exit code 1 means that e2fsck has repaired it.
	if err := runOnDisk(ctx, next, "e2fsck", "-f", "-p"); err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
			return err
		}
	}
	return b.replaceDisk(ctx, next)
}

// fits reports whether the host has room for a copy of a sparse file. If the file is missing, the copy reports that.
func (b *boot) fits(file string) bool {
	var stat unix.Stat_t
	return unix.Stat(file, &stat) != nil || hasRoom(b.Dir, stat.Blocks*sector, filepath.Dir(b.Spec.Image))
}

// replaceDisk gives a file system the requested size, and makes it the guest's disk.
func (b *boot) replaceDisk(ctx context.Context, next string) error {
	info, err := os.Stat(next)
	if err != nil {
		return err
	}
	if info.Size() < b.Spec.Disk {
		if err := os.Truncate(next, b.Spec.Disk); err != nil {
			return err
		}
		if err := runOnDisk(ctx, next, "resize2fs", "-f"); err != nil {
			return err
		}
	}
	if err := atomicfile.Sync(next); err != nil {
		return err
	}
	if err := os.Rename(next, b.Disk); err != nil {
		return err
	}
	return atomicfile.Sync(b.Dir)
}

// runOnDisk runs a program that parses a guest's file system. The program gets an unused user, no network, and
// the file as its last argument. Its children end with it.
func runOnDisk(ctx context.Context, path, name string, args ...string) (err error) {
	ids, err := allocateIDs()
	if err != nil {
		return err
	}
	defer ids.lock.Close() //nolint:errcheck // nothing was written
	disk, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disk.Chmod(0o600), disk.Chown(0, 0), disk.Close()) }()
	if err := disk.Chown(0, ids.first); err != nil {
		return err
	}
	if err := disk.Chmod(0o660); err != nil {
		return err
	}
	confined := &unix.SysProcAttr{
		Credential: &syscall.Credential{Uid: uint32(ids.first), Gid: uint32(ids.first)},
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWIPC,
	}
	return runWith(ctx, confined, []*os.File{disk}, name, append(args, "/proc/self/fd/3")...)
}
