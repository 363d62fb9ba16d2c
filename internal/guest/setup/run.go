//go:build linux

package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// Environment returns the variables with which the user's scripts run.
func Environment() []string {
	return []string{"PATH=" + guest.Path, "HOME=/root", "USER=root", "LOGNAME=root", "SHELL=/bin/sh", "LANG=C.UTF-8"}
}

// RunScript stores a script and runs it like Run. The argument what names the script in errors.
func (s *Setup) RunScript(ctx context.Context, what string, script userdata.Script) error {
	if script.Commands != nil {
		return s.runCommands(ctx, what, script.Commands)
	}
	path := filepath.Join(s.Dir, "scripts", script.Name)
	if err := writeProgram(path, script.Content); err != nil {
		return err
	}
	err := s.Run(ctx, what, path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s names an interpreter that is not installed", what)
	}
	return err
}

// writeProgram writes an executable file that is about to be run. It prevents this process from
// forking during the write, because a forked child would briefly keep the file open. The kernel
// refuses to execute a file that is open for writing.
func writeProgram(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, 0o700) //nolint:gosec // the file must be executable
}

// Run runs a program and waits for it to exit. The output of the program and of its background
// processes is written to the log.
func (s *Setup) Run(ctx context.Context, what string, args ...string) error {
	return s.run(ctx, what, args, func(p *process.Process) error { return p.Signal(syscall.SIGTERM) })
}

// run is like Run, and calls stop if ctx is canceled first.
func (s *Setup) run(ctx context.Context, what string, args []string, stop func(*process.Process) error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	program, err := lookPath(args[0])
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", what, err), r.Close(), w.Close())
	}
	cmd := &exec.Cmd{Path: program, Args: args, Env: s.Env, Dir: "/", Stdout: w, Stderr: w, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	p, err := s.Processes.Start(cmd)
	_ = w.Close()
	if err != nil {
		_ = r.Close()
		return fmt.Errorf("%s: %w", what, err)
	}
	output := process.NewOutput(r, s.Log)
	select {
	case <-p.Ended():
	case <-ctx.Done():
		if stop(p) == nil {
			return ctx.Err()
		} // otherwise the program has already exited
	}
	output.Flush()
	if code := p.ExitCode(); code != 0 {
		return &failure{what, code}
	}
	return nil
}

// lookPath looks up a program in the agent's PATH.
func lookPath(name string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	return exec.LookPath(name)
}
