//go:build linux

package system

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider/machine"
)

// Check returns an error with the remedy if this host cannot run containers.
func Check(ctx context.Context, c machine.Config) error {
	for _, name := range []string{"e2fsck", "resize2fs"} {
		if _, err := findProgram(name); err != nil {
			return err
		}
	}
	device, err := freeLoopDevice()
	if err != nil {
		return err
	}
	if err := device.Close(); err != nil {
		return err
	}
	if errors.Is(unix.MountSetattr(-1, "", 0, &unix.MountAttr{}), unix.ENOSYS) {
		return errors.New("the kernel lacks ID-mapped mounts: use Linux 5.19 or later")
	}
	return probe(ctx, c, "", filepath.Join(filepath.Dir(guest.ContainerLine), agentFile), "serve", "--help")
}

// probe runs a command instead of systemd. If disk is empty, the container has an empty root directory.
func probe(ctx context.Context, c machine.Config, disk string, command ...string) error {
	dir, err := os.MkdirTemp("", "infra-container-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // a temporary directory
	var log bytes.Buffer
	b := &boot{Config: c, Spec: &machine.Spec{CPUs: 1, Memory: 256 << 20}, Disk: disk, Probe: command}
	b.Agent, b.Log = filepath.Join(dir, agentFile), &log
	if err := run(ctx, "install", "-m", "755", c.Agent, b.Agent); err != nil {
		return err
	}
	if err = b.supervise(ctx, nil, func(context.Context) {}); err != nil && log.Len() > 0 {
		return errors.New(strings.TrimSpace(log.String()))
	}
	return err
}
