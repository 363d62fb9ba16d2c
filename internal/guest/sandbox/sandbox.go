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

	"golang.org/x/sys/unix"
)

// ErrRefused: the kernel, or who configured it, allows no such sandbox here.
var ErrRefused = errors.New("cannot create a sandbox on this host")

// ErrRunning: another guest runs in the directory.
var ErrRunning = errors.New("a guest is already running in this directory")

// ExitRefused is the exit code that goes with ErrRefused: EX_CONFIG of sysexits.h.
const ExitRefused = 78

// lockTime is how long a guest before may take to end whose supervisor was killed.
const lockTime = 5 * time.Second

// SeedDir is where Enter finds the seed: relative, for it starts in the guest's directory.
const SeedDir = "seed"

// StateDir is the agent's in a guest.
const StateDir = "/var/lib/infra-guest/state"

// Start runs the program again with args inside a new sandbox in dir, and returns how it
// ended. It ends when this process ends, in whatever way; SIGTERM and SIGINT go on to it.
func Start(dir string, args []string, stderr io.Writer) (int, error) {
	ids := chooseIDs()
	lock, err := prepare(dir, ids)
	if err != nil {
		return 0, err
	}
	defer lock.Close() //nolint:errcheck // nothing was written

	// The child is told of the end of the thread that made it, not of the process.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(stop)

	// By its path: what /proc/self/exe leads to can't be mounted in the guest.
	program, err := os.Executable()
	if err != nil {
		return 0, err
	}
	inside, outside, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer outside.Close()                 //nolint:errcheck // nothing is written
	cmd := exec.Command(program, args...) //nolint:gosec,noctx // this program; it is told to end by a signal
	cmd.Args[0] = "infra-guest"           // whatever the file is called
	cmd.Dir, cmd.Stderr = dir, stderr
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.ExtraFiles = []*os.File{inside, lock} // the lock is held until both have ended
	cmd.SysProcAttr = ids.attributes()
	err = cmd.Start()
	_ = inside.Close() // only read
	if err != nil {
		return 0, fmt.Errorf("%w: namespaces: %w", ErrRefused, err)
	}
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		for {
			select {
			case <-stop:
				_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
			case <-ended:
				return
			}
		}
	}()
	err = cmd.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Exited() {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// own are the directories of a guest that belong to it, by their modes. It can't replace
// them. The disk is its root, which all of its users go through.
var own = map[string]os.FileMode{"home": 0o700, "state": 0o700, "disk": 0o755}

// prepare holds the directory against a second guest, and makes what belongs to this one.
func prepare(dir string, ids ids) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("guest's lock: %w", err)
	}
	held := make(chan error, 1)
	go func() { held <- unix.Flock(int(lock.Fd()), unix.LOCK_EX) }()
	select {
	case err := <-held:
		if err != nil {
			return nil, errors.Join(fmt.Errorf("guest's lock: %w", err), lock.Close())
		}
	case <-time.After(lockTime):
		return nil, ErrRunning // the file stays open as long as somebody waits for it
	}
	for name, mode := range own {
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
