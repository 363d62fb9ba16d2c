package local

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// killAfter is how long a guest may take to end when it is told to.
const killAfter = 10 * time.Second

// process names one for ever: numbers are used again, but not with the same start in the
// same boot.
type process struct {
	PID int `json:"pid"`
	// Start of the process in ticks since the boot.
	Start uint64 `json:"start"`
	// Boot is the id of the boot.
	Boot string `json:"boot"`
}

// processOf a number, as it is now; nil: there is none. One that has ended is there until it
// is buried by whoever started it.
func processOf(pid int) (p *process, ended bool) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil, true
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return nil, true
	}
	// The name, in parentheses, may hold anything. State is the first field after it, the
	// start the twentieth.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 20 {
		return nil, true
	}
	start, err := strconv.ParseUint(fields[19], 10, 64)
	if err != nil {
		return nil, true
	}
	return &process{pid, start, strings.TrimSpace(string(boot))}, fields[0] == "Z" || fields[0] == "X"
}

// open a handle of the process, which is never another's; nil: it has ended.
func (p *process) open() (*os.File, error) {
	if p == nil || p.PID <= 0 {
		return nil, nil
	}
	fd, err := pidfdOpen(p.PID)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("process %d: %w", p.PID, err)
	}
	f := os.NewFile(uintptr(fd), "pidfd")
	if now, _ := processOf(p.PID); now == nil || *now != *p { // it was another's before we had it
		return nil, f.Close()
	}
	return f, nil
}

// alive tells whether the process runs. One that has ended before anybody followed it is
// buried.
func (p *process) alive() bool {
	if p == nil {
		return false
	}
	now, ended := processOf(p.PID)
	if now == nil || *now != *p {
		return false
	}
	if ended {
		if handle, err := p.open(); handle != nil && err == nil {
			await(handle)
			_ = handle.Close() // nothing was written
		}
	}
	return !ended
}

// await the end of the process that a handle is of, and bury it if it is our child. False:
// the handle was closed, or its deadline has passed.
func await(handle *os.File) bool {
	conn, err := handle.SyscallConn()
	if err != nil {
		return false
	}
	ended := false
	err = conn.Read(func(fd uintptr) bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		if ended = err == nil && n > 0; ended {
			_ = pidfdReap(int(fd)) // fails if another process is the parent
		}
		return ended
	})
	return err == nil && ended
}

// end stops the process and waits until it has exited. It sends SIGKILL after the grace period, or at
// once if that is zero.
func (p *process) end(grace time.Duration) error {
	handle, err := p.open()
	if handle == nil || err != nil {
		return err
	}
	defer handle.Close() //nolint:errcheck // nothing was written
	for _, signal := range []unix.Signal{unix.SIGTERM, unix.SIGKILL} {
		timeout := killAfter
		if signal == unix.SIGTERM {
			timeout = grace
		}
		if timeout == 0 {
			continue
		}
		if err := send(handle, signal); err != nil {
			return fmt.Errorf("process %d: %w", p.PID, err)
		}
		if err := handle.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			return fmt.Errorf("process %d: %w", p.PID, err)
		}
		if await(handle) {
			return nil
		}
	}
	return fmt.Errorf("process %d did not exit", p.PID)
}

// send a signal to the process that a handle is of. One that has ended needs none.
func send(handle *os.File, signal unix.Signal) error {
	conn, err := handle.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	if err := conn.Control(func(fd uintptr) { sent = pidfdSignal(int(fd), signal) }); err != nil {
		return err
	}
	if errors.Is(sent, unix.ESRCH) {
		return nil
	}
	return sent
}

// find the process of a guest by its directory, for one that was started by somebody who
// ended before it could write that down.
func find(dir string) *process {
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return nil
	}
	want := []byte("\x00--dir\x00" + dir + "\x00")
	for _, path := range all {
		if line, err := os.ReadFile(path); err != nil || !bytes.Contains(line, want) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil {
			if p, ended := processOf(pid); !ended {
				return p
			}
		}
	}
	return nil
}
