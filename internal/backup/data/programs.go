//go:build linux

package data

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/control"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/guest/prepare"
)

// These files are in memory, so a guest that was stopped or has rebooted starts as usual.
const (
	// stoppedFile exists while the programs are stopped.
	stoppedFile = guest.MemoryDir + "/programs-stopped"
	// endedFile exists if systemd cannot start all of them again.
	endedFile = guest.MemoryDir + "/programs-ended"
)

func touch(path string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600))
}

func (thisGuest) StopPrograms(ctx context.Context) error {
	failure := touch(stoppedFile)
	ending := func() { failure = errors.Join(failure, touch(endedFile)) }
	project := prepare.StopProject(ctx)
	others := freeze.Terminate(ctx, ending, func(ctx context.Context) error { return prepare.StopServices(ctx, ending) })
	return errors.Join(failure, project, others)
}

func (thisGuest) ProgramsStopped() bool { return exists(stoppedFile) }

func (thisGuest) StartPrograms(ctx context.Context) (restarts bool, _ error) {
	if !exists(endedFile) {
		return false, errors.Join(os.RemoveAll(stoppedFile), prepare.StartServices(ctx))
	}
	if err := control.Call(control.Socket, control.Request{Command: control.End, Reboot: true}, io.Discard); err != nil {
		return true, errors.Join(err, prepare.StartServices(ctx)) // The units can serve until a later attempt succeeds.
	}
	return true, nil
}
