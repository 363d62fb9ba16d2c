//go:build linux

package runner

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

// These are the links that name revisions.
const (
	active   = "active"
	good     = "good"
	previous = "previous"
	stable   = "stable"
)

// files reads and writes the runner's state. Each write is atomic and durable.
type files struct {
	// root is "/" in a guest.
	root string
	// beforeWrite lets a test crash the runner between any two steps.
	beforeWrite func() error
}

func (f files) write(path string, content []byte) error {
	if err := f.beforeWrite(); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, content, 0o600)
}

// writeJSON leaves a file alone that has the value, so that an unchanged project also starts with a full disk.
func (f files) writeJSON(path string, value any) error {
	content, err := json.Marshal(value)
	if err != nil || text(path) == string(content) {
		return err
	}
	return f.write(path, content)
}

// readJSON returns the zero value if the file does not exist.
func readJSON[T any](path string) (value T, _ error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return value, nil
	} else if err != nil {
		return value, err
	}
	err = json.Unmarshal(content, &value)
	return value, err
}

// text returns a file without its final line breaks, or "" if it cannot be read.
func text(path string) string {
	content, _ := os.ReadFile(path)
	return strings.TrimRight(string(content), "\n")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (f files) rename(from, to string) error {
	if err := f.beforeWrite(); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return atomicfile.Sync(filepath.Dir(to))
}

func (f files) remove(path string) error {
	if err := f.beforeWrite(); err != nil {
		return err
	}
	return os.RemoveAll(path)
}

// link replaces a symbolic link.
func (f files) link(path, target string) error {
	if err := os.RemoveAll(path + ".new"); err != nil {
		return err
	}
	if err := os.Symlink(target, path+".new"); err != nil {
		return err
	}
	return f.rename(path+".new", path)
}

// revisionOf returns the revision that a link names, or "" if there is no such revision.
func (f files) revisionOf(link string) string {
	if !exists(f.state(link)) {
		return ""
	}
	target, _ := os.Readlink(f.state(link))
	return target
}

// temporaryDir returns a new directory outside the data. The caller holds the shared lock.
func (f files) temporaryDir() (string, error) {
	if err := os.MkdirAll(f.local("work"), 0o700); err != nil {
		return "", err
	}
	return os.MkdirTemp(f.local("work"), "")
}

// readSecret fails if the guest has no Secret.
func (f files) readSecret() (s project.Secret, err error) {
	s.Credentials, _ = os.ReadFile(f.secrets(project.KeyRegistry)) // The key is optional.
	s.Archive, err = os.ReadFile(f.secrets(project.KeyArchive))
	return s, err
}

// These are the locks. Whatever adds revisions or images shares imagesLock, so a pull that hangs blocks only
// the cleanup. The service holds serviceLock for as long as it runs, and a session holds buildLock while it uses the contexts.
// Whatever changes the spool of a transfer or the index of a target holds transferLock.
const (
	imagesLock   = "images.lock"
	serviceLock  = "service.lock"
	buildLock    = "build.lock"
	transferLock = "transfer.lock"
)

// tryLock returns nil if another process has the lock.
func (f files) tryLock(name string, mode filelock.Mode) (unlock func(), _ error) {
	if err := os.MkdirAll(f.run(), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(f.run(name), os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	unlock = func() {
		_ = filelock.Unlock(file) // Closing the file also ends the lock, but possibly later.
		_ = file.Close()          // The file is empty.
	}
	err = filelock.Try(file, mode)
	if err == nil {
		return unlock, nil
	}
	unlock()
	if errors.Is(err, filelock.ErrHeld) {
		return nil, nil
	}
	return nil, err
}

func (f files) lock(ctx context.Context, name string, mode filelock.Mode) (unlock func(), _ error) {
	for {
		if unlock, err := f.tryLock(name, mode); unlock != nil || err != nil {
			return unlock, err
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

// serviceRuns reports whether a process runs [Runner.Serve].
func (f files) serviceRuns() bool {
	unlock, err := f.tryLock(serviceLock, filelock.Shared)
	if unlock != nil {
		unlock()
	}
	return unlock == nil && err == nil
}

// pollInterval is the interval at which a command looks for the service's progress.
const pollInterval = 25 * time.Millisecond

func diskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }
