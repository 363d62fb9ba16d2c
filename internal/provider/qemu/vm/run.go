package vm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm/network"
)

// program is QEMU's.
const program = "qemu-system-x86_64"

const (
	// lockTime is how long a machine before may take to end whose process was killed.
	lockTime = 5 * time.Second
	// stopTime is how long a machine may take to end when it is told to.
	stopTime = 8 * time.Second
)

// Config says how a machine is run.
type Config struct {
	// Dir is its directory.
	Dir string
	// Agent is the path of infra-guest.
	Agent string
	// Accelerator is KVM or Emulation.
	Accelerator string
	// Log gets the console's first part, and what QEMU says.
	Log io.Writer
}

// Run the machine until it ends, or ctx does. It ends with this process, however that ends.
func Run(ctx context.Context, c Config) error {
	lock, err := hold(c.Dir)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing was written
	m, err := readMachine(c.Dir)
	if err != nil {
		return err
	}
	if err := m.makeDisk(ctx, c.Dir); err != nil {
		return err
	}
	seed := m.makeInitrd
	if m.Image != "" {
		seed = makeCloudSeed
	}
	if err := seed(c.Dir, c.Agent); err != nil {
		return fmt.Errorf("seed: %w", err)
	}
	listeners, err := m.listen(ctx)
	if err != nil {
		return err
	}
	wires, err := network.New(network.Config{Reach: m.reach, Nameserver: nameserver(), Listeners: listeners})
	if err != nil {
		return err
	}
	return m.run(ctx, &c, lock, wires)
}

// hold the directory against a second machine. The lock is QEMU's, too.
func hold(dir string) (*os.File, error) {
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
		return nil, errors.New("a virtual machine is already running in this directory") // the file stays open as long as somebody waits for it
	}
}

// run QEMU, and do its part for the machine.
func (m *Machine) run(ctx context.Context, c *Config, lock *os.File, wires *network.Network) error {
	args, err := m.arguments(c.Dir, c.Accelerator)
	if err != nil {
		return err
	}
	cmd := exec.Command(program, args...) //nolint:gosec,noctx // it is told to end by its agent first
	cmd.Stdout, cmd.Stderr = c.Log, c.Log
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	var ours [lockFD - networkFD]net.Conn
	defer func() {
		for _, c := range ours {
			if c != nil {
				_ = c.Close() // QEMU has ended
			}
		}
	}()
	for i := range ours {
		here, there, err := pair()
		if err != nil {
			return err
		}
		ours[i], cmd.ExtraFiles = here, append(cmd.ExtraFiles, there)
	}
	cmd.ExtraFiles = append(cmd.ExtraFiles, lock)
	// The child is told of the end of the thread that made it, not of the process.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = killWithParent()
	err = cmd.Start()
	for _, f := range cmd.ExtraFiles[:len(ours)] {
		_ = f.Close() // QEMU has it
	}
	if err != nil {
		return fmt.Errorf("%s: %w", program, err)
	}
	at := func(fd int) net.Conn { return ours[fd-networkFD] }
	l := &serialLine{conn: at(lineFD), state: filepath.Join(c.Dir, "state")}
	var poweredOff bool
	var parts errgroup.Group
	running, ended := context.WithCancel(context.Background())
	parts.Go(func() error { return wires.Run(running, at(networkFD)) })
	parts.Go(func() (err error) { poweredOff, err = monitor(at(monitorFD)); return err })
	parts.Go(func() error { return keepFirst(at(consoleFD), c.Log) })
	parts.Go(l.read)
	parts.Go(func() error { return stopWith(ctx, running, l, cmd.Process) })
	err = cmd.Wait()
	ended()
	err = errors.Join(err, parts.Wait())
	if poweredOff && ctx.Err() == nil {
		return l.end()
	}
	return err
}

// stopWith has the machine end once ctx does: gently, if its agent is there to do it.
func stopWith(ctx, running context.Context, l *serialLine, qemu *os.Process) error {
	select {
	case <-running.Done():
		return nil
	case <-ctx.Done():
	}
	if l.stop() {
		select {
		case <-running.Done():
			return nil
		case <-time.After(stopTime):
		}
	}
	if err := qemu.Kill(); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// pair of connected sockets: one for this process, one for QEMU.
func pair() (here net.Conn, there *os.File, err error) {
	fds, err := socketpair()
	if err != nil {
		return nil, nil, err
	}
	own := os.NewFile(uintptr(fds[0]), "here")
	defer own.Close() //nolint:errcheck // the connection has a copy
	here, err = net.FileConn(own)
	return here, os.NewFile(uintptr(fds[1]), "there"), err
}

// logged is how much of a console the log gets.
const logged = 256 << 10

// keepFirst writes the first part of what comes, and reads the rest: whoever is in the
// machine can fill a console.
func keepFirst(from io.Reader, log io.Writer) error {
	if _, err := io.CopyN(log, from, logged); err == nil {
		_, _ = io.Copy(io.Discard, from) // it ends with QEMU
	}
	return nil
}
