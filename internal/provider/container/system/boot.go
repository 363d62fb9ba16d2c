//go:build linux

package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
)

// boot describes one boot of a container. The helper passes it to its other processes as JSON.
type boot struct {
	machine.Config
	Spec *machine.Spec
	// Disk is the path of the root file system.
	Disk string
	// Probe, if set, is the command that runs instead of systemd. A probe has no link.
	Probe []string
	// FirstID is the host's ID for the guest's root.
	FirstID int
	Groups  *groups
}

// signalDelay is how long the agent has to start a shutdown before systemd receives signalPowerOff.
const signalDelay = 10 * time.Second

// signalPowerOff is SIGRTMIN+4. A fenced guest's systemd is frozen, so it cannot handle this signal.
const signalPowerOff = 38

// run is the boot process. It shuts the guest down at the end of its input.
func (b *boot) run() error {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin) // an error also ends the input
	}()
	if err := b.mount(ctx); err != nil {
		return err
	}
	tap, err := b.createInterface()
	if err != nil {
		return err
	}
	console, guestConsole, err := b.openConsole()
	if err != nil {
		return err
	}
	if b.Probe != nil {
		return b.runProbe(console, guestConsole)
	}
	link, err := b.startLink(tap, console)
	if err != nil {
		return err
	}
	first, err := b.start(guestConsole)
	if err != nil {
		return errors.Join(err, guestConsole.Close(), link.end(""))
	}
	defer context.AfterFunc(ctx, func() {
		link.send(requestStop)
		time.AfterFunc(min(signalDelay, b.StopTimeout/2), func() { _ = first.Signal(syscall.Signal(signalPowerOff)) }) // it may have exited
	})()
	stopKilling := context.AfterFunc(link.exited, func() { _ = first.Kill() }) // The provider restarts a guest that has lost its network.
	state, err := first.Wait()
	stopKilling()
	if err := errors.Join(err, guestConsole.Close(), syncDisk()); err != nil {
		return err
	}
	// In a PID namespace, reboot(2) ends the first process with one of these signals.
	status, _ := state.Sys().(syscall.WaitStatus) // the assertion always succeeds on Linux
	switch {
	case ctx.Err() != nil: // A requested stop also ends with a power-off.
		return link.end("")
	case status.Signal() == unix.SIGINT:
		return link.end(requestRecordPowerOff)
	case status.Signal() == unix.SIGHUP:
		if err := link.end(""); err != nil {
			return err
		}
		return errReboot
	}
	return errors.Join(fmt.Errorf("the guest's systemd has ended: %s", state), link.end(""))
}

// mount prepares the stage, the namespaces and the root file system.
func (b *boot) mount(ctx context.Context) error {
	if err := b.mountStage(); err != nil {
		return fmt.Errorf("cannot prepare the container's mounts: %w", err)
	}
	if err := b.createNamespaces(); err != nil || b.Disk == "" {
		return err
	}
	user, err := os.Open(stage + "/user")
	if err != nil {
		return err
	}
	defer user.Close() //nolint:errcheck // nothing was written
	if err := mountDisk(ctx, b.Disk, user); err != nil {
		return err
	}
	return checkMountPoints(rootDir)
}

func syncDisk() error {
	root, err := os.Open(rootDir)
	if err != nil {
		return err
	}
	_ = unix.Syncfs(int(root.Fd())) // An earlier write may have failed, which must not hide a power-off.
	return root.Close()
}

// start starts the container, and returns its first process. It does not use `crun run`, which would stay
// in the guest's root cgroup. systemd cannot enable controllers while that group contains a process.
func (b *boot) start(console *os.File) (*os.Process, error) {
	group, err := os.Open(b.Groups.Unified)
	if err != nil {
		return nil, err
	}
	defer group.Close() //nolint:errcheck // nothing was written
	clocks, err := ownClocks()
	if err != nil {
		return nil, err
	}
	raiseLimits()
	err = onThread(func() error {
		if err := leaveSessionKeyring(); err != nil {
			return err
		}
		if err := b.Groups.joinLegacy(); err != nil {
			return err
		}
		// crun refuses hybrid cgroups, so it must see only the guest's unified group.
		if err := unix.Mount(b.Groups.Unified, cgroupRoot, "", unix.MS_BIND, ""); err != nil {
			return err
		}
		inGroup := &unix.SysProcAttr{UseCgroupFD: true, CgroupFD: int(group.Fd())}
		return crun(console, inGroup, clocks, "create", "--no-new-keyring", "--pid-file", stage+"/pid", "guest")
	})
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(stage + "/pid")
	if err != nil {
		return nil, err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return nil, err
	}
	// crun recognizes the process by its start time, which depends on the reader's clocks.
	if err := crun(console, nil, clocks, "start", "guest"); err != nil {
		return nil, err
	}
	return os.FindProcess(pid) // The process has become a child of this one.
}

// crun runs a command of crun. The prefix is an optional command line that executes crun.
func crun(console *os.File, attributes *unix.SysProcAttr, prefix []string, args ...string) error {
	path, err := findProgram("crun")
	if err != nil {
		return err
	}
	args = slices.Concat(prefix, []string{path, "--cgroup-manager=disabled", "--root", stage + "/state", "--log", stage + "/log"}, args)
	cmd := &exec.Cmd{Path: args[0], Args: args, Dir: stage, Stdout: console, Stderr: console, SysProcAttr: attributes}
	if err := cmd.Run(); err != nil {
		log, _ := os.ReadFile(stage + "/log") // the console may have the reason instead
		return fmt.Errorf("crun: %s", cmp.Or(strings.TrimSpace(logTime.ReplaceAllString(string(log), "")), err.Error()))
	}
	return nil
}

// logTime matches the time in crun's log. A problem's message must not change while its cause stays the same.
var logTime = regexp.MustCompile(`(?m)^\d{4}-\S+ `)

// runProbe runs the probe's command to its end. The error has the command's output.
func (b *boot) runProbe(console, guestConsole *os.File) error {
	first, err := b.start(guestConsole)
	if err != nil {
		return err
	}
	_ = guestConsole.Close()         // the container has a copy
	output, _ := io.ReadAll(console) // the output ends with an error
	state, err := first.Wait()
	if err == nil && !state.Success() {
		return fmt.Errorf("%s: %.400s", b.Probe[0], cmp.Or(strings.TrimSpace(string(output)), state.String()))
	}
	return err
}
