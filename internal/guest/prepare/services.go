//go:build linux

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// activeFile lists the units that were active before StopServices. They include the units that systemd
	// stops because they depend on a stopped one. A reboot removes the file, and starts the enabled units.
	activeFile = guest.RunDir + "/active-units"
	// changeTimeout is longer than the time after which systemd, by default, kills a unit that does not stop.
	changeTimeout = 2 * time.Minute
)

// StopProject stops a Compose project, if the guest has one. It must stop before Docker does, which would
// ignore the dependencies of its services.
func StopProject(ctx context.Context) error {
	if _, err := os.Lstat(project.Program); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, project.StopTimeout)
	defer cancel()
	now, err := recordActiveUnits(ctx)
	if err != nil || !slices.Contains(now.active, project.Unit) {
		return err
	}
	return systemctl(ctx, "stop", []string{project.Unit})
}

// StopServices shuts down all units that the guest does not require to stay reachable, so that they save what they keep
// in memory. Transient units come last, because Docker stops its containers in their own way, and would otherwise restart them.
//
// StartServices cannot start a transient unit again. If the guest has one, StopServices first calls ending.
func StopServices(ctx context.Context, ending func()) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	now, err := recordActiveUnits(ctx)
	if err != nil {
		return err
	}
	lasting, transient := now.startedSince(&units{}, &units{})
	if len(transient) > 0 {
		ending()
	}
	failure := systemctl(ctx, "stop", lasting)
	if now, err = readUnits(ctx, capture); err != nil {
		return cmp.Or(failure, err)
	}
	_, transient = now.startedSince(&units{}, &units{})
	return errors.Join(failure, systemctl(ctx, "stop", transient))
}

func recordActiveUnits(ctx context.Context) (*units, error) {
	now, err := readUnits(ctx, capture)
	if err != nil {
		return nil, err
	}
	earlier, _ := os.ReadFile(activeFile) // the file remains if StartServices has failed
	active := append(strings.Fields(string(earlier)), now.active...)
	slices.Sort(active)
	return now, atomicfile.Write(activeFile, []byte(strings.Join(slices.Compact(active), "\n")), 0o600)
}

// StartServices starts the units that StopServices has stopped.
func StartServices(ctx context.Context) error {
	active, err := os.ReadFile(activeFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	now, err := readUnits(ctx, capture)
	if err != nil {
		return err
	}
	stopped := slices.DeleteFunc(strings.Fields(string(active)), func(name string) bool { return slices.Contains(now.active, name) })
	if err := systemctl(ctx, "start", stopped); err != nil {
		return err
	}
	return os.Remove(activeFile)
}

func systemctl(ctx context.Context, verb string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	output, err := exec.CommandContext(ctx, "systemctl", append([]string{verb, "--"}, servicesLast(names)...)...).CombinedOutput() //nolint:gosec // systemd has listed the names
	if err != nil {
		return fmt.Errorf("systemctl %s failed: %w: %s", verb, err, printable.Excerpt(string(output), maxLastLine))
	}
	return nil
}

// capture is like process.Table.Capture, for a process that has no table.
func capture(ctx context.Context, name string, args ...string) ([]byte, error) {
	return exec.CommandContext(ctx, name, args...).Output() //nolint:gosec // the callers run only systemctl
}
