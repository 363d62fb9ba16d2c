package vm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// sector is the unit of a disk's size, in bytes.
const sector = 512

// diskPath returns the path of the machine's disk in a guest's directory.
func (m *Machine) diskPath(dir string) string {
	if m.Image != "" {
		return filepath.Join(dir, overlayDisk)
	}
	return filepath.Join(dir, rawDisk)
}

// growDisk enlarges the disk if it is smaller than m.Disk, and never shrinks it. The guest grows its file system
// when it boots.
func (m *Machine) growDisk(ctx context.Context, c *Config) error {
	path, size := m.diskPath(c.Dir), (m.Disk+sector-1)/sector*sector
	if m.Image == "" {
		info, err := os.Stat(path)
		if err != nil || info.Size() >= m.Disk {
			return err
		}
		return os.Truncate(path, size)
	}
	h, err := readHeader(path)
	if err != nil || h.size >= m.Disk {
		return err
	}
	program, err := findProgram("qemu-img")
	if err != nil {
		return err
	}
	// The disk's header is untrusted, because QEMU can write it. qemu-img therefore runs with the
	// same privileges and files as QEMU.
	shared := &command{user: c.User}
	defer shared.close()
	description, err := json.Marshal(shared.overlay(c.Dir))
	if err := errors.Join(err, shared.err); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, "resize", "-q", "json:"+string(description), fmt.Sprint(size)) //nolint:gosec // the program of this package
	cmd.ExtraFiles = append(make([]*os.File, lockFD+1-networkFD), shared.files...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = "/", []string{}, &syscall.SysProcAttr{Credential: credential(c.User)}
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("qemu-img: %w: %s", err, strings.TrimSpace(string(output)))
	}
	return nil
}
