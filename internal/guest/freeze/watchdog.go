//go:build linux

package freeze

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// WatchdogCommand is the internal command of infra-guest that runs [Watchdog].
const WatchdogCommand = "watchdog"

// watchdog is the session's handle on a watchdog process.
type watchdog struct {
	cmd   *exec.Cmd
	input io.WriteCloser
}

// startWatchdog starts a watchdog in its own session, and waits until the watchdog is ready. The
// watchdog inherits the file lock, so the lock lasts until the watchdog exits.
func (s *scope) startWatchdog(task string, lock *os.File) (*watchdog, error) {
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"infra-guest", WatchdogCommand, strconv.Itoa(s.agent), task}, Dir: "/",
		ExtraFiles: []*os.File{lock}, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("failed to start the watchdog: %w", err)
	}
	w := &watchdog{cmd: cmd, input: input}
	if _, err := output.Read(make([]byte, 1)); err != nil {
		w.dismiss()
		return nil, fmt.Errorf("the watchdog did not start: %w", err)
	}
	return w, nil
}

// arm starts the watchdog's timer.
func (w *watchdog) arm() error {
	_, err := w.input.Write([]byte{0})
	return err
}

// dismiss waits until the watchdog of a pause has exited.
func (w *watchdog) dismiss() {
	_ = w.input.Close()
	_ = w.cmd.Wait() // the session has already continued the processes
}

// Watchdog runs the watchdog process. Its arguments are the agent's PID and either the limit of a
// pause or the word "systemd".
func Watchdog(args []string) error {
	if len(args) != 2 {
		return errors.New("only `infra-guest data` can start a watchdog")
	}
	agent, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	s, err := scopeOf(agent)
	if err != nil {
		return err
	}
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGPIPE)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0) // only a virtual machine permits this
	_, _ = os.Stdout.Write([]byte{0})                                // the session may have died already
	if args[1] == systemdTask {
		return s.watchSystemd()
	}
	limit, err := time.ParseDuration(args[1])
	if err != nil {
		return err
	}
	return s.watchPause(limit)
}

// watchPause continues the processes when the limit has passed, and again when the session ends.
// The second time is necessary because a slow session can stop a process after the limit.
func (s *scope) watchPause(limit time.Duration) error {
	_, _ = os.Stdin.Read(make([]byte, 1)) // returns when the session arms the watchdog or dies
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(limit):
		if r, err := readRecord(); err == nil && r != nil && !r.Fence {
			_ = s.continueAll(r.Except) // endPause tries again
		}
		<-ended
	}
	return s.endPause()
}
