//go:build linux

package sshd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest/process"
)

// session is an SSH session, which runs one program. Its requests are handled sequentially, but the
// program can exit concurrently with them.
type session struct {
	*connection
	channel ssh.Channel
	env     []string
	pty     *ptyRequest
	// loginShell is true if the client requested a shell and no command is forced.
	loginShell bool
	// The mutex named replying is held while a request is handled. It ensures that the client
	// receives the reply to its start request before it receives the program's exit status.
	replying sync.Mutex

	mu       sync.Mutex
	process  *process.Process
	terminal *os.File // nil without a pty
	stdout   *os.File // the pipe or terminal from which the program's output is read
	gone     bool     // true once the client has closed the session
	hangUps  []func() // called when the client closes the session, to close the program's streams
}

// These are the messages of RFC 4254, section 6.
type (
	ptyRequest struct {
		Term                         string
		Columns, Rows, Width, Height uint32
		Modes                        string
	}
	windowChange struct{ Columns, Rows, Width, Height uint32 }
	envRequest   struct{ Name, Value string }
	textRequest  struct{ Text string } // exec, subsystem, signal
	exitStatus   struct{ Status uint32 }
	exitSignal   struct {
		Signal        string
		Core          bool
		Message, Lang string
	}
)

// serve answers the requests of a session until the client closes it.
func (s *session) serve(requests <-chan *ssh.Request) {
	for request := range requests {
		s.replying.Lock()
		err := s.handle(request)
		if err != nil {
			s.log.V(1).Info("Request refused", "request", request.Type, "err", err)
		}
		if request.WantReply {
			_ = request.Reply(err == nil, nil)
		}
		s.replying.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone = true
	for _, hangUp := range s.hangUps {
		hangUp()
	}
}

func (s *session) handle(request *ssh.Request) error {
	var text textRequest
	switch request.Type {
	case "env":
		var v envRequest
		if err := ssh.Unmarshal(request.Payload, &v); err != nil {
			return err
		}
		if !s.acceptsVariable(v.Name) {
			return fmt.Errorf("variable %q is not allowed", v.Name)
		}
		s.env = append(s.env, v.Name+"="+v.Value)
		return nil
	case "auth-agent-req@openssh.com":
		return s.forwardAgent()
	case "eow@openssh.com":
		s.closeOutput()
		return nil
	case "pty-req":
		if !s.rights.PTY {
			return errors.New("a terminal is not allowed for this key")
		}
		s.pty = &ptyRequest{}
		return ssh.Unmarshal(request.Payload, s.pty)
	case "window-change":
		var w windowChange
		if err := ssh.Unmarshal(request.Payload, &w); err != nil {
			return err
		}
		return s.resize(w)
	case "shell":
		return s.start("")
	case "exec":
		if err := ssh.Unmarshal(request.Payload, &text); err != nil {
			return err
		}
		return s.start(text.Text)
	case "subsystem":
		if err := ssh.Unmarshal(request.Payload, &text); err != nil {
			return err
		}
		return s.subsystem(text.Text)
	case "signal":
		if err := ssh.Unmarshal(request.Payload, &text); err != nil {
			return err
		}
		return s.signal(text.Text)
	}
	return errors.New("unsupported request")
}

// subsystem starts the SFTP server. It normally bypasses the shell, because some images have no
// shell. There are two exceptions:
//   - If the key has a forced command, the shell runs that command instead.
//   - If the user's shell refuses logins, that shell runs, and so denies SFTP access too.
func (s *session) subsystem(name string) error {
	if name != "sftp" {
		return fmt.Errorf("unknown subsystem %q", name)
	}
	command := s.server.SFTP()
	if s.rights.Command != "" || !s.user.CanLogIn() {
		return s.start(strings.Join(command, " "))
	}
	return s.run(command[0], command)
}

// start runs a command with the user's shell. If the command is empty, it starts a login shell.
func (s *session) start(command string) error {
	if s.rights.Command != "" {
		if command != "" {
			s.env = append(s.env, "SSH_ORIGINAL_COMMAND="+command)
		}
		command = s.rights.Command
	}
	name := filepath.Base(s.user.Shell)
	if command == "" {
		s.loginShell = true
		return s.run(s.user.Shell, []string{"-" + name})
	}
	return s.run(s.user.Shell, []string{name, "-c", command})
}

func (s *session) run(path string, args []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.process != nil || s.gone {
		return errors.New("a session can run only one program")
	}
	cmd := &exec.Cmd{Path: path, Args: args, Env: s.environment(), Dir: s.user.Home}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: s.user.Credential()}
	if _, err := os.Stat(cmd.Dir); err != nil {
		cmd.Dir = "/"
	}
	var finish func()
	var err error
	if s.pty != nil {
		finish, err = s.runInTerminal(cmd)
	} else {
		finish, err = s.runWithPipes(cmd)
	}
	if err != nil {
		return err
	}
	s.server.sessions.Go(func() {
		state := s.process.State()
		finish()
		s.replying.Lock()
		defer s.replying.Unlock()
		s.sendExitStatus(state) // OpenSSH may answer the end of the output by closing the channel, after which nothing can be sent.
		_ = s.channel.CloseWrite()
		_ = s.channel.Close()
	})
	return nil
}

// sendExitStatus sends the program's exit status or signal to the client.
func (s *session) sendExitStatus(state syscall.WaitStatus) {
	if state.Signaled() {
		_, _ = s.channel.SendRequest("exit-signal", false, ssh.Marshal(exitSignal{Signal: signalName(state.Signal()), Core: state.CoreDump()}))
		return
	}
	if s.process.Interrupted() { // a client must not mistake the guest's shutdown for the program's own result
		_, _ = s.channel.SendRequest("exit-signal", false, ssh.Marshal(exitSignal{Signal: signalName(syscall.SIGTERM)}))
		return
	}
	_, _ = s.channel.SendRequest("exit-status", false, ssh.Marshal(exitStatus{uint32(state.ExitStatus())}))
}

func (s *session) resize(w windowChange) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pty != nil {
		s.pty.Columns, s.pty.Rows, s.pty.Width, s.pty.Height = w.Columns, w.Rows, w.Width, w.Height
	}
	if s.terminal == nil {
		return nil
	}
	return setSize(s.terminal, s.pty)
}
