package vm

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// pausedFile is locked while the machine is paused. Unlike a write, a lock works on a full disk and
// disappears with the process.
const pausedFile = "paused"

// resumeInterval is how often a paused machine retries its write.
const resumeInterval = 5 * time.Second

// monitor is the connection to QEMU's machine protocol (QMP).
type monitor struct {
	conn   io.ReadWriter
	paused *os.File
}

// execute sends a command. It does not wait for the result, and fails only if QEMU has exited.
func (m *monitor) execute(command string) {
	_, _ = io.WriteString(m.conn, `{"execute":"`+command+`"}`)
}

type event struct {
	Event string
	Data  struct{ Reason, Action string }
}

// run handles events until QEMU exits, and reports whether the machine has powered itself off.
//
// QEMU pauses a machine when the host's disk is full, so that no write is lost. run resumes it until
// the write succeeds.
func (m *monitor) run() (poweredOff bool) {
	m.execute("qmp_capabilities")
	events := make(chan event)
	go func() {
		defer close(events)
		for in := json.NewDecoder(m.conn); ; {
			var e event
			if in.Decode(&e) != nil {
				return
			}
			events <- e
		}
	}()
	var retry <-chan time.Time
	stopped := false
	for {
		select {
		case e, ok := <-events:
			switch {
			case !ok:
				return poweredOff
			case e.Event == "SHUTDOWN":
				poweredOff = e.Data.Reason == "guest-shutdown"
			case e.Event == "BLOCK_IO_ERROR" && e.Data.Action == "stop":
				_ = unix.Flock(int(m.paused.Fd()), unix.LOCK_EX) // only the report depends on it
				stopped, retry = true, time.After(resumeInterval)
			}
		case <-retry:
			if stopped {
				m.execute("cont")
				stopped, retry = false, time.After(resumeInterval)
			} else {
				_ = unix.Flock(int(m.paused.Fd()), unix.LOCK_UN)
			}
		}
	}
}

// Paused reports whether the machine in a guest's directory is paused because the host's disk is full.
func Paused(dir string) bool {
	f, err := os.Open(filepath.Join(dir, pausedFile))
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // only locked
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}
