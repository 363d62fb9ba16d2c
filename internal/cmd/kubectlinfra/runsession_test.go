package kubectlinfra

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// runProcess is a `kubectl infra run` command that runs as a separate process. A separate process
// can have a terminal and receive signals.
type runProcess struct {
	*exec.Cmd
	out      testbinary.Buffer
	terminal *os.File // nil if there is a command
}

// startRun starts `kubectl infra run` with the given command. Without a command, the plugin opens
// an interactive shell, so startRun gives it a terminal. The argument setup is shell code that runs
// before the plugin starts.
func (p plugin) startRun(t *testing.T, setup string, command ...string) *runProcess {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	program := filepath.Join(t.TempDir(), "kubectl-infra")
	require.NoError(t, os.Symlink(self, program))
	args := append([]string{"-c", setup + "\n" + `exec "$0" "$@"`, program, "run", "--kubeconfig", p.Kubeconfig, "--"}, command...)
	r := &runProcess{Cmd: exec.CommandContext(t.Context(), "sh", args...)}
	if len(command) > 0 {
		r.Stdout, r.Stderr, r.SysProcAttr = &r.out, &r.out, &syscall.SysProcAttr{Setpgid: true}
		require.NoError(t, r.Start())
		return r
	}
	blocking, err := pty.Start(r.Cmd)
	require.NoError(t, err)
	// Reopen the terminal in non-blocking mode, because Close cannot interrupt a read from a
	// blocking file.
	fd, err := unix.FcntlInt(blocking.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	require.NoError(t, err)
	require.NoError(t, errors.Join(unix.SetNonblock(fd, true), blocking.Close()))
	r.terminal = os.NewFile(uintptr(fd), "terminal")
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		_, _ = io.Copy(&r.out, r.terminal) // it fails when the process has exited
	}()
	t.Cleanup(func() {
		<-copied
		_ = r.terminal.Close()
	})
	return r
}

// shows() waits for output that matches a regular expression, and returns the first match.
func (r *runProcess) shows(t *testing.T, pattern string) (match string) {
	t.Helper()
	testwait.Until(t, "the output "+pattern, func() error {
		if match = regexp.MustCompile(pattern).FindString(r.out.String()); match == "" {
			return fmt.Errorf("the output is %q", r.out.String())
		}
		return nil
	})
	return match
}

// enter types a line into the terminal. It first waits until the output matches the pattern in the
// argument after, followed by a shell prompt.
func (r *runProcess) enter(t *testing.T, after, line string) {
	t.Helper()
	r.shows(t, `(?s)`+after+`.*[#$] `)
	_, err := r.terminal.WriteString(line + "\n")
	require.NoError(t, err)
}

func (r *runProcess) exits(t *testing.T, code int) {
	t.Helper()
	timeout := time.AfterFunc(testwait.Timeout, func() { _ = r.Process.Kill() })
	defer timeout.Stop()
	_ = r.Wait() // the exit code is checked
	require.Equal(t, code, r.ProcessState.ExitCode(), r.out.String())
}

// firstLoginWith returns shell code that puts a wrapper for ssh on the PATH. The wrapper adds the
// given options to the first login only.
func firstLoginWith(t *testing.T, options string) string {
	t.Helper()
	program, err := exec.LookPath("ssh")
	require.NoError(t, err)
	dir := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\n[ \"$1\" != -G ] && mkdir \"$0.used\" 2>/dev/null && exec %s %s \"$@\"\nexec %[1]s \"$@\"\n", printable.ShellQuote(program), options)
	syscall.ForkLock.RLock() // If another test forked while the script is open, running the script would fail with ETXTBSY.
	defer syscall.ForkLock.RUnlock()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o755))
	t.Cleanup(func() { require.DirExists(t, filepath.Join(dir, "ssh.used")) })
	return "PATH=" + printable.ShellQuote(dir) + ":$PATH"
}

func TestRunOutlivesItsConnection(t *testing.T) {
	t.Parallel()
	options := testdev.Options{Controller: true, Guests: testguest.Program(t), DataDir: t.TempDir()}
	p := plugin{testdev.Start(t, options)}
	name := func(t *testing.T, r *runProcess) string { t.Helper(); return r.shows(t, `einf/run-\w{8}`) }
	// This helper checks that the plugin kept the guest and printed instructions for reconnecting.
	// It also checks that the user's command ran only once. It then deletes the guest.
	kept := func(t *testing.T, r *runProcess) {
		t.Helper()
		suffix := regexp.QuoteMeta(name(t, r) + " --kubeconfig='" + p.Kubeconfig + "'")
		r.shows(t, `To return to it: kubectl infra ssh `+suffix+`\s+To end it now: +kubectl infra delete `+suffix)
		testwait.Until(t, "a login", func() error {
			if got := p.do(t.Context(), "ssh", name(t, r), "--", "cat history"); got.out != "once\n" {
				return fmt.Errorf("got %+v, want the output of one run", got)
			}
			return nil
		})
		require.NoError(t, p.Client.SocialwebV1alpha1().EphemeralInfras().Delete(t.Context(), strings.TrimPrefix(name(t, r), "einf/"), metav1.DeleteOptions{}))
	}
	released := func(t *testing.T, r *runProcess) {
		t.Helper()
		p.run(t, "wait", name(t, r), "--for=delete")
		require.NotContains(t, r.out.String(), "is kept")
	}
	const record = "echo once >>history; echo started; "

	t.Run("the command's own 255 releases the guest", func(t *testing.T) {
		r := p.startRun(t, "", "exit 255")
		r.exits(t, 255)
		released(t, r)
	})
	t.Run("a closed pipe releases the guest", func(t *testing.T) {
		for _, redirection := range []string{"", "2>&1"} {
			r := p.startRun(t, `{ "$0" "$@" `+redirection+`; echo "code $?" >&2; } | head -1; exit`, "yes")
			r.exits(t, 0)
			require.Contains(t, r.out.String(), "code 141")
			released(t, r)
		}
	})
	t.Run("Ctrl-C releases the guest", func(t *testing.T) {
		r := p.startRun(t, "", record+"sleep 600")
		r.shows(t, "started")
		require.NoError(t, syscall.Kill(-r.Process.Pid, syscall.SIGINT))
		r.exits(t, interrupted)
		released(t, r)
	})
	t.Run("a reboot is not the exit of a command that handles SIGTERM", func(t *testing.T) {
		r := p.startRun(t, "", record+"trap 'exit 0' TERM HUP; setsid reboot; sleep 600 & wait")
		r.exits(t, sshFailed)
		kept(t, r)
	})
	t.Run("a hangup keeps the guest", func(t *testing.T) {
		r := p.startRun(t, "", record+"sleep 600")
		r.shows(t, "started")
		require.NoError(t, syscall.Kill(-r.Process.Pid, syscall.SIGHUP))
		r.exits(t, interrupted)
		kept(t, r)
	})
	t.Run("a hangup has the same result if ssh receives it first", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "pid")
		r := p.startRun(t, firstLoginWith(t, "$(echo $$ >"+printable.ShellQuote(file)+")"), record+"sleep 600")
		r.shows(t, "started")
		require.NoError(t, exec.CommandContext(t.Context(), "sh", "-c", `kill -HUP "$(cat "$0")"`, file).Run())
		r.exits(t, interrupted)
		kept(t, r)
	})
	t.Run("nohup ignores a hangup", func(t *testing.T) {
		r := p.startRun(t, "trap '' HUP", record+"until [ -e finish ]; do sleep 0.1; done; exit 4")
		r.shows(t, "started")
		require.NoError(t, syscall.Kill(-r.Process.Pid, syscall.SIGHUP))
		p.run(t, "ssh", name(t, r), "--", "touch finish")
		r.exits(t, 4)
	})
	t.Run("a login that started nothing is retried", func(t *testing.T) {
		p.startRun(t, firstLoginWith(t, "-o ProxyCommand=false"), "exit 5").exits(t, 5)
	})
	t.Run("an invalid SSH configuration is not retried", func(t *testing.T) {
		config := filepath.Join(t.TempDir(), "config")
		require.NoError(t, os.WriteFile(config, []byte("NoSuchKeyword yes\n"), 0o600))
		r := p.startRun(t, firstLoginWith(t, "-F "+printable.ShellQuote(config)), "exit 5")
		r.exits(t, sshFailed)
		r.shows(t, "nosuchkeyword")
		released(t, r)
	})
	t.Run("a shell reconnects after a disconnect, and survives a closed terminal", func(t *testing.T) {
		r := p.startRun(t, "")
		r.enter(t, "is ready", "echo once >>history; echo wrote $((1+1))")
		r.enter(t, "wrote 2", "~.") // this escape makes ssh close the connection
		r.enter(t, "Reconnecting", "echo found $(cat history)")
		r.shows(t, "found once")
		require.NoError(t, r.terminal.Close())
		_ = r.Wait() // the exit code depends on whether SIGHUP arrives before ssh exits
		run, err := p.Client.SocialwebV1alpha1().EphemeralInfras().Get(t.Context(), strings.TrimPrefix(name(t, r), "einf/"), metav1.GetOptions{})
		require.NoError(t, err)
		require.Nil(t, run.DeletionTimestamp)
	})
	t.Run("a shell ends with its terminal even if SIGHUP is ignored", func(t *testing.T) {
		r := p.startRun(t, "trap '' HUP")
		r.enter(t, "is ready", "echo wrote $((1+1)); sleep 600")
		r.shows(t, "wrote 2")
		require.NoError(t, r.terminal.Close())
		r.exits(t, sshFailed)
		require.Equal(t, "kept\n", p.run(t, "ssh", name(t, r), "--", "echo kept"))
	})
	t.Run("a shell does not reconnect to a guest that has ended", func(t *testing.T) {
		r := p.startRun(t, "")
		r.enter(t, "is ready", "poweroff")
		r.exits(t, sshFailed)
		r.shows(t, "the guest has ended")
		released(t, r)
	})
	t.Run("the lifetime passes while this machine sleeps", func(t *testing.T) {
		clock := testingclock.NewFakeClock(time.Now())
		var out, errOut testbinary.Buffer
		in, typed := io.Pipe()
		go func() {
			for ctx := t.Context(); ctx.Err() == nil && out.Len() == 0; {
				time.Sleep(10 * time.Millisecond)
			}
			clock.Step(2 * time.Hour)
			_ = typed.Close()
		}()
		args := []string{"--kubeconfig", p.Kubeconfig, "run", "--", record + "cat; kill -9 $$"}
		require.Equal(t, sshFailed, Run(t.Context(), args, Streams{In: in, Out: &out, Err: &errOut, Clock: clock}))
		require.Contains(t, errOut.String(), "reached its lifetime")
		require.NotContains(t, errOut.String(), "is kept")
	})

	// Start three sessions, and then restart the dev server. The restart stops both the guests and
	// the API server.
	shell, abandoned, command := p.startRun(t, ""), p.startRun(t, ""), p.startRun(t, "", record+"sleep 600")
	for _, r := range []*runProcess{shell, abandoned} {
		r.enter(t, "is ready", "echo once >>history; echo wrote $((1+1))")
		r.shows(t, "wrote 2")
	}
	command.shows(t, "started")
	server, err := url.Parse(p.Config.Host)
	require.NoError(t, err)
	options.Port, err = strconv.Atoi(server.Port())
	require.NoError(t, err)
	p.Stop(t)
	command.exits(t, sshFailed)
	shell.shows(t, "Reconnecting")
	abandoned.shows(t, "Reconnecting")
	require.NoError(t, abandoned.Process.Signal(os.Interrupt))
	abandoned.exits(t, interrupted)
	p = plugin{testdev.Start(t, options)}
	kept(t, command)
	kept(t, abandoned)
	shell.enter(t, "Reconnecting", "echo found $(cat history); exit 255")
	shell.shows(t, "found once")
	shell.exits(t, 255)
	released(t, shell)
}
