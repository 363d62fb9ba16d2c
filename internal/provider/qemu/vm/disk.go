package vm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	overlayDisk = "disk.qcow2"
	rawDisk     = "disk.raw"
)

// makeDisk makes the machine's disk, whole or not at all. One that is there stays as it is.
func (m *Machine) makeDisk(ctx context.Context, dir string) error {
	name := rawDisk
	if m.Image != "" {
		name = overlayDisk
	}
	path := filepath.Join(dir, name)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var err error
	if m.Image != "" {
		err = run(ctx, "qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", m.Image, path+".new", fmt.Sprint(m.Disk))
	} else if err = allocate(path+".new", m.Disk); err == nil {
		err = run(ctx, "mke2fs", "-q", "-F", "-t", "ext4", "-L", "root", path+".new")
	}
	if err != nil {
		return fmt.Errorf("disk: %w", err)
	}
	return os.Rename(path+".new", path)
}

// allocate a file that takes no room until it is written to.
func allocate(path string, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// run a program of the host, whose words are in the error.
func run(ctx context.Context, program string, args ...string) error {
	said, err := exec.CommandContext(ctx, program, args...).CombinedOutput() //nolint:gosec // the programs of this package
	if err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, strings.TrimSpace(string(said)))
	}
	return nil
}
