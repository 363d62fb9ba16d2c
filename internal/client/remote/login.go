package remote

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/openssh"
)

const (
	// connectTimeout limits the wait for the server's banner, unless a jump host can ask a question first.
	connectTimeout = 20 * time.Second
	// messageDelay is how long a login may take before the user sees what ssh has printed, such as a request to touch a key.
	messageDelay = 3 * time.Second
	// maxStartupOutput limits what the start files of the server's shell may print, in bytes.
	maxStartupOutput = 1 << 20
	// These are the exit codes of ssh after its own errors, and of a shell that cannot find a program.
	sshFailed, programNotFound = 255, 127
)

// command returns ssh. It overrides only the settings that would break the stream, open a port, or let a dead connection hang.
func (t *Tunnel) command(ctx context.Context) *exec.Cmd {
	args := []string{"ssh", "-T", "-a", "-x", "-oClearAllForwardings=yes", "-oRemoteCommand=none", "-oServerAliveInterval=15"}
	settings := openssh.Resolve(ctx, t.Server.arguments()...)
	timeout := connectTimeout
	if settings.UsesProxy() && !t.Batch {
		timeout = openssh.LoginTimeout
	}
	args = append(args, fmt.Sprintf("-oConnectTimeout=%.0f", timeout.Seconds()))
	if settings["forwardagent"] != "no" || settings["forwardx11"] != "no" {
		// A master with -a and -x would deny both to the user's later sessions. An existing master is still used.
		args = append(args, "-oControlMaster=no")
	}
	if t.Batch {
		args = append(args, "-oBatchMode=yes")
	}
	if runtime.GOOS != "windows" {
		// A command still requires the API to clean up after Ctrl-C. In its own process group, ssh could not ask for a passphrase.
		args = append([]string{"/bin/sh", "-c", `trap '' INT; exec "$@"`, "sh"}, args...)
	}
	args = slices.Concat(args, t.Server.arguments(), []string{"kubectl-infra " + Command})
	cmd := exec.CommandContext(context.WithoutCancel(ctx), args[0], args[1:]...)
	cmd.WaitDelay = 5 * time.Second // A ProxyCommand or a ControlMaster can keep the standard error open.
	return cmd
}

// login returns the input and the output of the plugin on the server. After they are closed, ssh exits by itself. It is
// not killed then, because it can be the ControlMaster of the user's other sessions.
func (t *Tunnel) login(ctx context.Context) (net.Conn, error) {
	if _, err := exec.LookPath("ssh"); err != nil {
		return nil, &Error{StepSSH, t.Server, "ssh was not found on the PATH: install the OpenSSH client (openssh-client)"}
	}
	cmd, messages := t.command(ctx), &tail{}
	cmd.Stderr = messages
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := cmp.Or(inErr, outErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	conn := &stream{bufio.NewReader(out), in, func() { _, _ = in.Close(), out.Close() }}
	greeted, exited := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(exited)
		if skipToGreeting(conn) {
			close(greeted)
		} else {
			conn.end()
		}
		_ = cmd.Wait() // The exit code is in ProcessState.
	}()
	limited, cancel := context.WithTimeout(ctx, openssh.LoginTimeout)
	defer cancel()
	for {
		select {
		case <-greeted:
			return conn, nil
		case <-exited:
			return nil, t.explainExit(cmd.ProcessState.ExitCode(), messages.take())
		case <-time.After(messageDelay):
			if t.Messages != nil {
				fmt.Fprint(t.Messages, messages.take())
			}
		case <-limited.Done():
			if conn.end(); cmd.Process.Signal(syscall.SIGTERM) != nil { // After SIGTERM, ssh restores the terminal.
				_ = cmd.Process.Kill()
			}
			message := fmt.Sprintf("the login has not finished within %s; %s\n%s", openssh.LoginTimeout, t.checkAdvice(), messages.take())
			return nil, cmp.Or[error](ctx.Err(), &Error{StepSSH, t.Server, strings.TrimSpace(message)})
		}
	}
}

// skipToGreeting reads nothing beyond the greeting.
func skipToGreeting(r io.Reader) bool {
	var seen []byte
	for next := make([]byte, 1); !bytes.HasSuffix(seen, []byte(greeting)); seen = append(seen, next[0]) {
		if _, err := io.ReadFull(r, next); err != nil || len(seen) > maxStartupOutput {
			return false
		}
	}
	return true
}

func (t *Tunnel) explainExit(code int, messages string) error {
	cause := cmp.Or(strings.TrimSpace(messages), fmt.Sprint("ssh has exited with code ", code))
	switch code {
	case sshFailed, -1:
		return &Error{StepSSH, t.Server, t.checkAdvice() + "\n" + cause}
	case programNotFound:
		return &Error{StepPlugin, t.Server, "kubectl-infra is not on the PATH there: install the package infra-apiserver, or copy the plugin to /usr/bin"}
	}
	return &Error{StepPlugin, t.Server, "if it is older than this one, upgrade infra-apiserver there; " + t.checkAdvice() + "\nThe server has printed: " + cause}
}

func (t *Tunnel) checkAdvice() string {
	return "check the result of: ssh " + strings.Join(t.Server.arguments(), " ") + " kubectl-infra --version"
}

// tail keeps the last maxMessage bytes that it has received.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-maxMessage):]
	return len(p), nil
}

func (t *tail) take() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := strings.ReplaceAll(string(t.text), "\r\n", "\n")
	t.text = nil
	return text
}
