package system

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

// Run runs the guest until it powers itself off. When ctx is canceled, Run shuts the guest down.
func Run(ctx context.Context, c machine.Config) error {
	lock, err := machine.Hold(c.Dir)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing was written
	spec, err := machine.ReadSpec(c.Dir)
	if err != nil {
		return err
	}
	paused, err := machine.OpenPauseMarker(c.Dir)
	if err != nil {
		return err
	}
	defer paused.Close() //nolint:errcheck // nothing was written
	b := &boot{Config: c, Spec: spec, Disk: filepath.Join(c.Dir, diskFile)}
	if err := b.prepareDisk(ctx, paused); err != nil {
		return err
	}
	// The copy is readable whatever the original's mode is, and stays when the package is upgraded.
	b.Agent = filepath.Join(c.Dir, agentFile)
	if err := run(ctx, "install", "-m", "755", c.Agent, b.Agent); err != nil {
		return err
	}
	powerCut := filepath.Join(c.Dir, machine.StateDir, machine.PowerCutFile)
	if err := os.RemoveAll(powerCut); err != nil {
		return err
	}
	for ctx.Err() == nil {
		err := b.supervise(ctx, lock, func(running context.Context) { b.watchSpace(running, paused) })
		if errors.Is(err, errPowerCut) {
			// The link's user owns the directory. O_EXCL does not follow a symbolic link.
			if f, err := os.OpenFile(powerCut, os.O_CREATE|os.O_EXCL, 0o600); err == nil {
				_ = f.Close() // nothing was written
			}
		}
		if !errors.Is(err, errReboot) {
			return err
		}
	}
	return nil
}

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
		return errors.New("the kernel lacks ID-mapped mounts: use Linux 5.12 or later")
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

var (
	errReboot   = errors.New("the guest reboots")
	errPowerCut = errors.New("the guest did not shut down in time, and was killed")
)

// exitReboot is the exit code with which the boot process reports a reboot.
const exitReboot = 129

// supervise runs one boot process, which inherits the lock if there is one. The function watch runs
// for as long as that process.
func (b *boot) supervise(ctx context.Context, lock *os.File, watch func(running context.Context)) error {
	ids, err := allocateIDs()
	if err != nil {
		return err
	}
	defer ids.lock.Close() //nolint:errcheck // nothing was written
	b.FirstID = ids.first
	if b.Groups, err = createGroups(b.FirstID, b.Spec); err != nil {
		return err
	}
	defer b.Groups.remove()
	cmd, err := b.child(childBoot, ids.lock, lock)
	if err != nil {
		return err
	}
	cmd.SysProcAttr = &unix.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	requests, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot create namespaces: run as root, and not in an unprivileged container (%w)", err)
	}
	running, ended := context.WithCancel(context.Background())
	var parts errgroup.Group
	parts.Go(func() error { watch(running); return nil })
	parts.Go(func() error {
		select {
		case <-running.Done():
			return nil
		case <-ctx.Done():
		}
		_ = requests.Close() // The boot process shuts the guest down at the end of its input.
		select {
		case <-running.Done():
			return nil
		case <-time.After(b.StopTimeout):
			return errors.Join(errPowerCut, cmd.Process.Kill())
		}
	})
	err = cmd.Wait()
	ended()
	if cmd.ProcessState.ExitCode() == exitReboot {
		err = errReboot
	}
	return cmp.Or(parts.Wait(), err)
}

// watchSpace freezes the guest while the host's disk is full. A virtual machine can repeat a failed write,
// but here such a write would turn the file system read-only. The guest therefore freezes while the host
// still has room for everything that the guest has not yet written back.
func (b *boot) watchSpace(running context.Context, paused machine.PauseMarker) {
	defer paused.Set(false)
	for frozen := false; ; {
		usable := usableSpace(b.Dir) - b.Groups.dirtyBytes()
		if full := usable < 0; full != frozen && b.Groups.freeze(full) == nil {
			frozen = full
			paused.Set(frozen)
		}
		interval := machine.SpaceInterval(usable)
		if frozen {
			interval = time.Second
		}
		select {
		case <-running.Done():
			return
		case <-time.After(interval):
		}
	}
}

// usableSpace returns the free bytes above the floor. If the measurement fails, the guest keeps running.
func usableSpace(dir string) int64 {
	space, err := freespace.Of(dir)
	if err != nil {
		return math.MaxInt64
	}
	return space.Usable()
}
