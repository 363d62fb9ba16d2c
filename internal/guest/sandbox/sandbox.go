//go:build linux

// Package sandbox runs the agent in its own namespaces, without privileges on the host. The host's
// programs are mounted read-only, all other files are in one directory, and the network is shared with
// the host.
//
// Start creates the namespaces and supervises from outside. Enter runs inside, in a second process of
// the same binary, and sets up the file system before that process becomes the agent.
//
// A guest's disk is untrusted and can contain symbolic links that point outside it. Code that accesses
// the disk from outside, or before changing the root directory, must not follow links; see dirs.go.
package sandbox

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// ErrRefused means that the host's kernel or its configuration does not allow a sandbox.
var ErrRefused = errors.New("cannot create a sandbox on this host")

// ErrRunning means that another guest is running in the directory.
var ErrRunning = errors.New("a guest is already running in this directory")

// ExitRefused is the exit code for ErrRefused. It is EX_CONFIG from sysexits.h.
const ExitRefused = 78

// lockTime is how long to wait for the directory's lock. A previous guest whose supervisor was
// killed may still be exiting.
const lockTime = 5 * time.Second

// SeedDir is the directory of the seed, which contains the guest's initial configuration. The path
// is relative to the guest's directory. The child process starts with the guest's directory as its
// working directory.
const SeedDir = "seed"

// StateDir is the path of the agent's state directory inside a guest.
const StateDir = "/var/lib/infra-guest/state"

// Start creates a sandbox in dir, and re-executes this program inside it with args. It returns the
// child's exit code. If this process receives SIGTERM or SIGINT, it sends SIGTERM to the child. The
// child is killed if this process exits for any reason.
func Start(dir string, args []string, stderr io.Writer) (int, error) {
	ids := chooseIDs()
	lock, err := prepare(dir, ids)
	if err != nil {
		return 0, err
	}
	defer lock.Close() //nolint:errcheck // nothing was written

	// The parent-death signal is sent when the thread that started the child exits, so that thread
	// must stay alive.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(stop)

	// Execute the program by its real path. Otherwise the child could not bind-mount /proc/self/exe
	// in the guest.
	program, err := os.Executable()
	if err != nil {
		return 0, err
	}
	inside, outside, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer outside.Close()                 //nolint:errcheck // nothing is written
	cmd := exec.Command(program, args...) //nolint:gosec,noctx // runs this program, which is stopped by a signal
	cmd.Args[0] = "infra-guest"           // selects the right command even if the binary was renamed
	cmd.Dir, cmd.Stderr = dir, stderr
	cmd.Env = []string{"PATH=" + guest.Path}  // the guest does not have all directories of the host's PATH
	cmd.ExtraFiles = []*os.File{inside, lock} // the lock is held until both processes have exited
	cmd.SysProcAttr = ids.attributes()
	err = cmd.Start()
	_ = inside.Close() // only read
	if err != nil {
		return 0, namespacesRefused(err)
	}
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		// The child is the first process of its PID namespace, so the kernel discards a signal that
		// arrives before the child has a handler. The signal is therefore repeated.
		var repeat <-chan time.Time
		for {
			select {
			case <-stop:
			case <-repeat:
			case <-ended:
				return
			}
			_ = cmd.Process.Signal(syscall.SIGTERM) // fails if the child has already exited
			repeat = time.After(time.Second)
		}
	}()
	err = cmd.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Exited() {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// guestDirs lists the subdirectories that the guest owns, with their file modes. The guest can
// change the contents of these directories, but cannot replace the directories themselves. The
// "disk" subdirectory is the guest's root directory, so every user in the guest needs access to it.
var guestDirs = map[string]os.FileMode{"home": 0o700, "state": 0o700, "disk": 0o755}

// prepare locks the directory against a second guest, and creates the guest's subdirectories.
func prepare(dir string, ids ids) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("guest's lock: %w", err)
	}
	err = filelock.Within(lockTime, lock, filelock.Exclusive)
	if errors.Is(err, filelock.ErrHeld) {
		return nil, errors.Join(ErrRunning, lock.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("guest's lock: %w", err), lock.Close())
	}
	for name, mode := range guestDirs {
		path := filepath.Join(dir, name)
		err := os.Mkdir(path, mode)
		if err == nil || errors.Is(err, os.ErrExist) {
			err = ids.own(path)
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("guest's directory: %w", err), lock.Close())
		}
	}
	return lock, nil
}
