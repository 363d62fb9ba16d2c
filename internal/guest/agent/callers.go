//go:build linux

package agent

import (
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// callers are the processes whose requests trigger or permit a shutdown. The agent waits for these
// processes to exit before it shuts down, so that their SSH clients receive a successful exit
// status. Each element is a pidfd, which becomes readable when its process exits.
type callers []unix.PollFd

// add stores a process to wait for. The argument pid identifies the process that sent a request.
// Normally add stores the session leader of that process, because the leader runs the whole SSH
// command. On a terminal, the leader is an interactive shell that keeps running, so add stores the
// sender itself.
func (c *callers) add(pid int) {
	c.wait(0)
	if leader, err := unix.Getsid(pid); err == nil && leader > 1 && !atTerminal(pid) {
		pid = leader
	}
	if fd, err := unix.PidfdOpen(pid, 0); err == nil {
		*c = append(*c, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}
}

// wait blocks until all callers have exited or the timeout expires, and removes the callers that
// have exited.
func (c *callers) wait(timeout time.Duration) {
	end := time.Now().Add(timeout)
	for len(*c) > 0 {
		n, err := unix.Poll(*c, int(max(0, time.Until(end)).Milliseconds()))
		if err == unix.EINTR {
			continue
		}
		if n <= 0 {
			return
		}
		var left callers
		for _, p := range *c {
			if p.Revents == 0 {
				left = append(left, p)
			} else {
				_ = unix.Close(int(p.Fd))
			}
		}
		*c = left
	}
}

// atTerminal reports whether a process has a controlling terminal. See proc_pid_stat(5).
func atTerminal(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	var state string
	var parent, group, session, terminal int
	_, fields, _ := strings.Cut(string(stat), ") ") // skips the process name; the agent's commands have no parenthesis in their names
	_, err = fmt.Sscan(fields, &state, &parent, &group, &session, &terminal)
	return err == nil && terminal != 0
}
