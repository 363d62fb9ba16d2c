package supervisor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// killAfter is how long a guest may take to exit after it receives a signal.
const killAfter = 10 * time.Second

// process identifies a process uniquely. PIDs are reused, but never with the same start time during the same boot
// of the host.
type process struct {
	PID int `json:"pid"`
	// Start is the start time of the process, in clock ticks since the host booted.
	Start uint64 `json:"start"`
	// Boot is the host's boot ID.
	Boot string `json:"boot"`
}

// processOf returns the process that currently has the given PID, or nil if there is none. A
// process that has exited is still returned until its parent reaps it. In that case, the second
// result is true.
func processOf(pid int) (p *process, ended bool) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil, true
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return nil, true
	}
	// The command name is in parentheses and can contain any character. The state is the first field after the
	// name, and the start time is the twentieth.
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

// open returns a handle (a pidfd) for the process, or nil if the process no longer exists. Unlike a
// PID, the handle can never refer to another process.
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
	if now, _ := processOf(p.PID); now == nil || *now != *p { // The PID was reused before the handle was opened.
		return nil, f.Close()
	}
	return f, nil
}

// alive reports whether the process is running. If the process exited before the provider began to
// monitor it, alive also reaps it.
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

// await waits until the process behind a handle has exited. If that process is a child of the
// current process, await reaps it. The result is false if the handle was closed or the handle's
// deadline has passed.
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

// shutDown is like end, but stops waiting when ctx is canceled. The process then continues to shut
// down, as it does if the controller crashes.
func (p *process) shutDown(ctx context.Context, grace time.Duration) error {
	ended := make(chan error, 1)
	go func() { ended <- p.end(grace) }() // It returns when the process exits or has been killed.
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// end stops the process and waits until it has exited. It sends SIGKILL after the grace period, or
// immediately if the grace period is zero.
func (p *process) end(grace time.Duration) error { return p.endWith(unix.SIGTERM, grace) }

// endWith is like end, but starts with the given signal instead of SIGTERM.
func (p *process) endWith(first unix.Signal, grace time.Duration) error {
	if grace > 0 {
		if exited, err := p.signalAndWait(first, grace); exited || err != nil {
			return err
		}
	}
	if exited, err := p.signalAndWait(unix.SIGKILL, killAfter); exited || err != nil {
		return err
	}
	return fmt.Errorf("process %d did not exit", p.PID)
}

// signalAndWait sends a signal, and reports whether the process has exited within the timeout.
func (p *process) signalAndWait(signal unix.Signal, timeout time.Duration) (exited bool, err error) {
	handle, err := p.open()
	if handle == nil || err != nil {
		return err == nil, err
	}
	defer handle.Close() //nolint:errcheck // nothing was written
	if err := errors.Join(send(handle, signal), handle.SetReadDeadline(time.Now().Add(timeout))); err != nil {
		return false, fmt.Errorf("process %d: %w", p.PID, err)
	}
	return await(handle), nil
}

// send sends a signal to the process of a handle. It is not an error if the process has already exited.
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

// find searches for a guest's process by the guest's directory. This is needed if a controller
// started the process and crashed before recording it.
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
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil && inOurNamespaces(pid) {
			if p, ended := processOf(pid); !ended {
				return p
			}
		}
	}
	return nil
}

// inOurNamespaces reports whether a process shares this one's user and PID namespaces. A guest's processes do not,
// and they can choose any arguments.
func inOurNamespaces(pid int) bool {
	for _, kind := range []string{"user", "pid"} {
		ours, _ := os.Readlink("/proc/self/ns/" + kind) // both are missing if the kernel lacks the kind
		theirs, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind))
		if theirs != ours {
			return false
		}
	}
	return true
}
