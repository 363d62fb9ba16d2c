//go:build linux

package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
)

// agentFile is the name of the guest's copy of the agent.
const agentFile = "infra-guest"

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
	b := &boot{Config: c, Spec: spec, Disk: filepath.Join(c.Dir, machine.ContainerDisk)}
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
	for backoff := rebootBackoff(0); ctx.Err() == nil; {
		began := time.Now()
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
		select {
		case <-ctx.Done():
		case <-time.After(backoff.after(time.Since(began))):
		}
	}
	return nil
}

// A guest may reboot freeReboots times in a row without running for steadyRun. Each further reboot is delayed,
// because the helper's work for a boot does not count against the guest's limits.
const freeReboots, steadyRun, maxRebootDelay = 3, time.Minute, time.Minute

// rebootBackoff counts the consecutive short runs of a guest.
type rebootBackoff int

// after returns the delay of the boot that follows a run.
func (short *rebootBackoff) after(run time.Duration) time.Duration {
	if *short++; run >= steadyRun {
		*short = 0
	}
	if *short <= freeReboots {
		return 0
	}
	return min(time.Second<<min(*short-freeReboots, 10), maxRebootDelay)
}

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
	if cut := parts.Wait(); cut != nil {
		return cut
	}
	return err
}
