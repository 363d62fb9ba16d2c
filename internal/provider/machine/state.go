package machine

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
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
	held := make(chan error, 1)
	go func() { held <- unix.Flock(int(lock.Fd()), unix.LOCK_EX) }()
	select {
	case err := <-held:
		return lock, err
	case <-time.After(lockTime):
		return nil, errors.New("a machine is already running in this directory") // the goroutine still uses the file
	}
}

// PowerCutFile is a marker in the state directory. It shows that the machine was killed because its
// last shutdown timed out. The file is empty, so it can usually be created on a full disk.
const PowerCutFile = "power-cut"

// PowerWasCut reports whether the machine in a guest's directory was killed because it did not shut down in time.
func PowerWasCut(dir string) bool { return exists(filepath.Join(dir, StateDir, PowerCutFile)) }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
