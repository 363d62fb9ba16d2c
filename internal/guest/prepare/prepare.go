//go:build linux

// Package prepare runs the script of data.prepare, which installs software before a guest receives its data.
//
// [Begin] starts a detached process that calls [Run]. That process runs the script, and then stops the
// units and processes that the script has started. The units stay stopped, even after a reboot, until
// [Start] is called for the guest's configuration. [StopServices] stops all units for the guest's last backup.
//
// All state is in guest.PrepareDir, because the script runs outside the agent's process.
package prepare

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/logfile"
	"socialweb.computer/infra-apiserver/internal/guest/setup"
)

// RunCommand is the internal command of infra-guest that calls [Run].
const RunCommand = "run-prepare"

const (
	// maxRuns ends the loop of a script that always restarts or crashes the guest.
	maxRuns      = 5
	pollInterval = 200 * time.Millisecond
)

// Begin starts the script unless it is running or has finished, and returns its status.
func Begin(script []byte) (guest.Preparation, error) {
	lock, err := tryLock()
	if err != nil {
		return guest.Preparation{}, err
	}
	if lock != nil {
		defer lock.Close() //nolint:errcheck // the file has no contents
	}
	r, err := readRecord()
	if err != nil {
		return guest.Preparation{}, err
	}
	if lock == nil || r.State != guest.Preparing {
		return r.Preparation, nil
	}
	if r.Runs >= maxRuns {
		r.fail(fmt.Errorf("data.prepare was interrupted %d times: check that it does not always restart the guest or exhaust its memory", r.Runs))
		return r.Preparation, r.save()
	}
	r.Script = script
	if err := r.save(); err != nil {
		return guest.Preparation{}, err
	}
	return r.Preparation, detach(lock)
}

// detach starts the process that runs the script. The process inherits the lock as lockDescriptor.
func detach(lock *os.File) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.RemoveAll(guest.PrepareProgram); err != nil {
		return err
	}
	if err := os.Symlink(program, guest.PrepareProgram); err != nil {
		return err
	}
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"infra-guest", RunCommand}, Dir: "/", Env: setup.Environment(),
		ExtraFiles: []*os.File{lock}, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	return cmd.Start()
}

// Pending reports whether the guest has a preparation for which Start has not finished.
func Pending() bool {
	r, err := readRecord()
	return err == nil && r.begun() && !r.Released
}

// Start starts the units that the script had started, and waits for them. A unit that fails is only
// logged, because the user data may still have to configure it.
func Start(ctx context.Context, s *setup.Setup) error {
	if !Pending() {
		return nil
	}
	lock, err := awaitLock(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // the file has no contents
	r, err := readRecord()
	if err != nil {
		return err
	}
	if r.Image != nil {
		if err := releaseUnits(ctx, s); err != nil {
			return err
		}
	}
	if err := changeUnits(ctx, s, "start", r.Units); ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil {
		s.Report(err)
	}
	r.Released = true
	return r.save()
}

// CopyLog writes the script's output to w, and returns the script's state, or "" if the guest has no
// script. If follow is true, CopyLog continues until the script has finished.
func CopyLog(w io.Writer, follow bool) (guest.PreparationState, error) {
	for at := int64(0); ; time.Sleep(pollInterval) {
		r, err := readRecord()
		if err != nil || !r.begun() {
			return "", err
		}
		if at, err = logfile.Read(LogDir, w, at); err != nil {
			return "", err
		}
		if !follow || r.State != guest.Preparing || r.Released {
			return r.State, nil
		}
	}
}
