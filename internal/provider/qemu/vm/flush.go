package vm

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
)

const (
	// FlushSignal makes infra-vm kill the machine without a shutdown, after the machine has written
	// its cached data to the disk.
	FlushSignal = syscall.SIGUSR1
	// FlushTimeout is how long to wait between sending FlushSignal and killing infra-vm. The limit
	// is needed because a machine never confirms the flush if it is paused or has an older agent.
	FlushTimeout = 2 * time.Second
)

// flushAndKill waits for a request, asks the agent to write the machine's cached data, and then kills QEMU.
func (p *process) flushAndKill(running context.Context) error {
	select {
	case <-running.Done():
		return nil
	case <-p.flush:
	}
	if p.line.AgentStarted() {
		p.line.Send(guest.HostMessage{Sync: true})
		select {
		case <-running.Done():
			return nil
		case <-p.line.Synced:
		}
	}
	if err := p.cmd.Process.Kill(); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}
