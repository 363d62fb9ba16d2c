package machine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// StateDir is the only part of a guest's directory that the machine's user owns.
const StateDir = "state"

// lockTime is how long to wait for the directory's lock. If the previous helper was killed, its
// children keep the lock until they have also exited.
const lockTime = 5 * time.Second

// Hold locks the directory, so that no second machine can run in it. The helper's children must
// inherit the lock.
func Hold(dir string) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = filelock.Within(lockTime, lock, filelock.Exclusive)
	if errors.Is(err, filelock.ErrHeld) {
		err = errors.New("a machine is already running in this directory")
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// PowerCutFile is a marker in the state directory. It shows that the machine was killed because its
// last shutdown timed out. The file is empty, so it can usually be created on a full disk.
const PowerCutFile = "power-cut"

// PowerWasCut reports whether the machine in a guest's directory was killed because it did not shut down in time.
func PowerWasCut(dir string) bool { return exists(filepath.Join(dir, StateDir, PowerCutFile)) }

// notGrownFile is an empty marker in the guest's directory.
const notGrownFile = "disk-not-grown"

// ReportGrowth records the result of giving the machine's disk its requested size. See [DiskNotGrown].
func (c *Config) ReportGrowth(failure error) {
	marker := filepath.Join(c.Dir, notGrownFile)
	if failure == nil {
		_ = os.Remove(marker) // it is usually missing
		return
	}
	_, _ = fmt.Fprintf(c.Log, "failed to grow the disk: %v\n", errors.Join(failure, os.WriteFile(marker, nil, 0o600)))
}

// DiskNotGrown reports whether the machine in a guest's directory has started with a smaller disk than it should have.
func DiskNotGrown(dir string) bool { return exists(filepath.Join(dir, notGrownFile)) }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
