package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// reaperCommand is the first argument with which this program runs as the reaper.
const reaperCommand = "stop-guests-at-eof"

// startReaper starts the process that stops the guests, which outlive infra-controller. It acts when its input closes, so it
// also does so if this process is killed, or if etcd ends it on a full disk.
func (e *environment) startReaper(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	reaper := exec.CommandContext(context.WithoutCancel(ctx), self, reaperCommand, e.file("guests"), e.programs["infra-guest"]) //nolint:gosec // this program
	reaper.Stderr = os.Stderr
	reaper.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	e.lock.ShareWith(reaper) // It must not stop the guests of the next start.
	input, err := reaper.StdinPipe()
	if err != nil {
		return err
	}
	if err := reaper.Start(); err != nil {
		return err
	}
	e.cleanups = append(e.cleanups, func() error { return errors.Join(input.Close(), reaper.Wait()) })
	return nil
}

// reap waits for the end of the input, and then stops the guests in a directory.
func reap(dir, agent string) error {
	_, _ = io.Copy(io.Discard, os.Stdin)
	guests, err := local.New(supervisor.Config{Dir: dir, Agent: agent, StopGuestsOnExit: true})
	if err != nil {
		return err
	}
	return guests.Close()
}
