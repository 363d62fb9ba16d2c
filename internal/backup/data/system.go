//go:build linux

package data

import (
	"context"
	"errors"
	"io"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/backup/owners"
	"socialweb.computer/infra-apiserver/internal/compose/runner"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/control"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// System contains the operations that affect the whole guest. The packages freeze, owners and prepare
// describe them.
type System interface {
	// Configured reports whether the guest has received its user data.
	Configured() (bool, error)
	// Pause stops the processes. The function resume fails if the processes did not stay stopped.
	Pause(ctx context.Context, limit time.Duration) (resume func() error, err error)
	// ProtectImages adds the images of a Compose project to its data if their registry has dropped them.
	ProtectImages(ctx context.Context) error
	// StopPrograms asks all of the user's programs to exit, and waits for them. A Compose project stops
	// first, within its own grace periods.
	StopPrograms(ctx context.Context) error
	// ProgramsStopped is true from StopPrograms until StartPrograms or the guest's next start.
	ProgramsStopped() bool
	// StartPrograms starts what StopPrograms has stopped. If systemd cannot do that, the guest restarts.
	// If that restart fails, ProgramsStopped stays true.
	StartPrograms(ctx context.Context) (restarts bool, err error)
	Fence(ctx context.Context, paths []string, visited func()) (string, error)
	FenceID(ctx context.Context, visited func()) (string, error)
	Fenced() bool
	Unfence(ctx context.Context) error
	Kill(ctx context.Context) error
	// Space returns the free and the total bytes of a directory's disk. Both are 0 if it has no disk.
	Space(dir string) (free, total int64)
	Names() (owners.Names, error)
	RecreateOwners(files []owners.File) (map[owners.Owner]owners.IDs, error)
}

// ThisGuest returns the System of the guest in which this process runs.
func ThisGuest() System { return thisGuest{} }

type thisGuest struct{}

func (thisGuest) Configured() (bool, error) {
	phase, err := control.Phase()
	return err == nil && phase != guest.Unconfigured, err
}

func (thisGuest) Pause(ctx context.Context, limit time.Duration) (func() error, error) {
	return freeze.Pause(ctx, limit)
}

func (thisGuest) Fence(ctx context.Context, paths []string, visited func()) (string, error) {
	id, err := freeze.Fence(ctx, paths, visited)
	if !freeze.Fenced() {
		return id, err
	}
	suspended := control.Call(control.Socket, control.Request{Command: control.Suspend}, io.Discard)
	if errors.Is(suspended, control.ErrRefused) { // An agent without connections refuses, and its guest still needs a final backup.
		return id, err
	}
	return id, errors.Join(err, suspended)
}

func (thisGuest) FenceID(ctx context.Context, visited func()) (string, error) {
	return freeze.FenceID(ctx, visited)
}

// saveTimeout limits ProtectImages. Together with the hook, it stays below the time after which a backup has stalled.
const saveTimeout = 4 * time.Minute

func (thisGuest) ProtectImages(ctx context.Context) error {
	if !exists(project.Program) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	return runner.New().ProtectImages(ctx)
}

func (thisGuest) Fenced() bool                      { return freeze.Fenced() }
func (thisGuest) Unfence(ctx context.Context) error { return freeze.Unfence(ctx) }
func (thisGuest) Kill(ctx context.Context) error    { return freeze.Kill(ctx) }
func (thisGuest) Names() (owners.Names, error)      { return owners.ReadNames() }

func (thisGuest) Space(dir string) (free, total int64) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) == nil && !inMemory(uint32(st.Type)) {
		return int64(st.Bavail) * st.Bsize, int64(st.Blocks) * st.Bsize
	}
	return 0, 0
}

func (thisGuest) RecreateOwners(files []owners.File) (map[owners.Owner]owners.IDs, error) {
	return owners.Recreate(files)
}
