package vm

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

// usage contains the number of bytes that a machine's disk occupies, and the number of bytes that
// can still be used in the host's file system.
type usage struct{ allocated, usable int64 }

// usageOf measures a disk in the file system of the working directory. If that fails, the machine keeps running.
func usageOf(disk *os.File) (u usage) {
	var stat syscall.Stat_t
	if space, err := freespace.Of("."); err == nil && syscall.Fstat(int(disk.Fd()), &stat) == nil {
		u = usage{allocated: stat.Blocks * sector, usable: space.Usable()}
	}
	return u
}

// monitor is the connection to QEMU's machine protocol (QMP).
type monitor struct {
	conn   io.ReadWriter
	paused machine.PauseMarker
	usage  func() usage

	// stopped is true while the machine is paused, and changedAt is when it was last paused or resumed.
	stopped   bool
	changedAt time.Time
	last      usage
	// failure is set if QEMU has stopped the machine for good.
	failure error
}

var errInternal = errors.New("QEMU has stopped the machine after an internal error: look for messages of KVM in the host's kernel log")

// execute sends a command. It does not wait for the result, and fails only if QEMU has exited.
func (m *monitor) execute(command string) {
	_, _ = io.WriteString(m.conn, `{"execute":"`+command+`"}`)
}

// event is an event, or the result of a command.
type event struct {
	Event  string
	Data   struct{ Reason, Action string }
	Return struct{ Status string }
}

// run handles events until QEMU exits, and reports whether the machine has powered
// itself off.
//
// If the host's free space is below the reserved minimum and the machine's disk grows, the method
// pauses the machine. If a write fails for lack of space, QEMU itself pauses the machine. In both
// cases no write is lost, and the method resumes the machine later.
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
	m.last = m.usage()
	for check := time.After(0); ; {
		select {
		case e, ok := <-events:
			switch {
			case !ok:
				return poweredOff
			case e.Event == "SHUTDOWN":
				poweredOff = e.Data.Reason == "guest-shutdown"
			case e.Event == "BLOCK_IO_ERROR" && e.Data.Action == "stop":
				m.markPaused()
			case e.Event == "STOP":
				m.execute("query-status")
			case e.Return.Status == "internal-error": // QEMU stays alive, but the machine cannot continue.
				m.failure = errInternal
				m.execute("quit")
			}
		case <-check:
			m.checkSpace()
			check = time.After(machine.SpaceInterval(m.last.usable))
		}
	}
}

func (m *monitor) markPaused() {
	m.paused.Set(true)
	m.stopped, m.changedAt = true, time.Now()
}

// checkSpace pauses or resumes the machine, depending on the host's free space. A resumed machine
// retries its failed write, which can fail again. The machine is therefore still reported as paused
// until it has run for machine.ResumeInterval.
func (m *monitor) checkSpace() {
	now := m.usage()
	full, grown := now.usable < 0, now.allocated > m.last.allocated
	m.last = now
	switch {
	case !m.stopped && full && grown:
		m.execute("stop")
		m.markPaused()
	case time.Since(m.changedAt) < machine.ResumeInterval:
	case !m.stopped:
		m.paused.Set(false)
	case !full:
		m.execute("cont")
		m.stopped, m.changedAt = false, time.Now()
	}
}
