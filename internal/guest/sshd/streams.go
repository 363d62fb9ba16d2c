//go:build linux

package sshd

import (
	"errors"
	"io"
	"os"
	"os/exec"

	"github.com/creack/pty"
	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/process"
)

// runInTerminal starts cmd with a new pseudoterminal as its controlling terminal. Call the returned
// function when the program has exited. That function hangs up the terminal, even if background
// processes still have the terminal open.
func (s *session) runInTerminal(cmd *exec.Cmd) (finish func(), err error) {
	master, terminal, err := openTerminal()
	if err != nil {
		return nil, err
	}
	// The terminal stays open until the program has exited. Otherwise, a program that closes it first would get SIGHUP.
	defer func() {
		if err != nil {
			_ = terminal.Close()
		}
	}()
	if err := errors.Join(setSize(master, s.pty), setModes(master, s.pty.Modes)); err != nil {
		return nil, errors.Join(err, master.Close())
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr.Setctty = true
	cmd.Env = append(cmd.Env, "SSH_TTY="+terminal.Name())
	if s.user.Credential() != nil {
		if err := terminal.Chown(int(s.user.UID), -1); err != nil {
			_ = master.Close()
			return nil, err
		}
	}
	if s.loginShell {
		_, _ = s.channel.Write(append(messageOfTheDay(s.user), maintenanceNotice(s.server.Maintenance())...))
	}
	if s.process, err = s.server.Processes.Start(cmd); err != nil {
		_ = master.Close()
		return nil, err
	}
	s.terminal = master
	output := process.NewOutput(master, s.channel)
	go func() { _, _ = io.Copy(master, s.channel) }() // returns when the channel is closed
	s.stdout, s.hangUps = master, append(s.hangUps, output.Close)
	return func() {
		_ = terminal.Close() // Nothing was written to this descriptor.
		output.Flush()
		output.Close()
	}, nil
}

// openTerminal opens a pseudoterminal with a non-blocking master, so that Close interrupts a read.
// Do not pass the master to package pty, and do not call the master's Fd method. Each of these
// actions can switch the master to blocking mode.
func openTerminal() (master, terminal *os.File, err error) {
	blocking, terminal, err := pty.Open()
	if err != nil {
		return nil, nil, err
	}
	defer blocking.Close() //nolint:errcheck // the master is a duplicate
	fd, err := unix.FcntlInt(blocking.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, nil, errors.Join(err, terminal.Close())
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, nil, errors.Join(err, unix.Close(fd), terminal.Close())
	}
	return os.NewFile(uintptr(fd), blocking.Name()), terminal, nil
}

func setSize(master *os.File, p *ptyRequest) error {
	raw, err := master.SyscallConn()
	if err != nil {
		return err
	}
	size := &unix.Winsize{Col: uint16(p.Columns), Row: uint16(p.Rows), Xpixel: uint16(p.Width), Ypixel: uint16(p.Height)}
	var failed error
	err = raw.Control(func(fd uintptr) { failed = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, size) })
	return errors.Join(err, failed)
}

// runWithPipes starts cmd without a terminal. As with OpenSSH, the session lasts until every
// process has closed the output, including those in the background.
func (s *session) runWithPipes(cmd *exec.Cmd) (finish func(), err error) {
	var files []*os.File // the read and write ends of stdin, stdout and stderr
	closeAll := func() {
		for _, f := range files {
			_ = f.Close()
		}
	}
	for range 3 {
		r, w, err := os.Pipe()
		if err != nil {
			closeAll()
			return nil, err
		}
		files = append(files, r, w)
		if s.user.Credential() != nil { // so that the user can open /dev/stdout
			_ = r.Chown(int(s.user.UID), int(s.user.GID))
		}
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = files[0], files[3], files[5]
	if s.process, err = s.server.Processes.Start(cmd); err != nil {
		closeAll()
		return nil, err
	}
	for _, i := range []int{0, 3, 5} {
		_ = files[i].Close()
	}
	go func() {
		_, _ = io.Copy(files[1], s.channel)
		_ = files[1].Close()
	}()
	out, errs := process.NewOutput(files[2], s.channel), process.NewOutput(files[4], s.channel.Stderr())
	s.stdout, s.hangUps = files[2], append(s.hangUps, out.Close, errs.Close, func() { _ = files[1].Close() })
	return func() {
		<-out.Ended()
		<-errs.Ended()
	}, nil
}

// closeOutput is called when the client can no longer write the program's output anywhere, as in
// `ssh guest yes | head`. The program then receives SIGPIPE at its next write. A program with a
// terminal receives SIGHUP instead.
func (s *session) closeOutput() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stdout != nil {
		_ = s.stdout.Close()
	}
}
