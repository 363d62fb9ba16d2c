package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

func (s *Setup) runScript(ctx context.Context, what string, script userdata.Script) error {
	if script.Commands != nil {
		return s.runCommands(ctx, what, script.Commands)
	}
	path := filepath.Join(s.Dir, "scripts", script.Name)
	if err := writeProgram(path, script.Content); err != nil {
		return err
	}
	err := s.run(ctx, what, path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s names an interpreter that is not installed", what)
	}
	return err
}

// writeProgram writes a file that is run next. Nothing is started meanwhile: a child would
// hold the file open for a moment, and the system runs no program that is being written.
func writeProgram(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, 0o700) //nolint:gosec // a program
}

// runCommands runs commands as one shell script, as cloud-init does: a directory or a
// variable of one is there for the next, and one that fails stops none. After each, the
// script notes its number and exit code.
func (s *Setup) runCommands(ctx context.Context, what string, commands []userdata.Command) error {
	script, results := filepath.Join(s.Dir, "scripts", what+".sh"), filepath.Join(s.Dir, "scripts", what+".results")
	var b bytes.Buffer
	// With set -e the note must not end the script, else $? must be what it was.
	fmt.Fprintf(&b, "#!/bin/sh\ninfra_guest_note() { echo \"$@\" >>'%s'; case $- in *e*) return 0;; esac; return \"$2\"; }\n", results)
	for i, command := range commands {
		fmt.Fprintf(&b, "%s\n{ infra_guest_note %d $?; } 2>/dev/null\n", command.Text, i)
	}
	if err := writeProgram(script, b.Bytes()); err != nil {
		return err
	}
	if err := os.RemoveAll(results); err != nil {
		return err
	}
	err := s.run(ctx, what, script)
	var ended *failure
	if err != nil && !errors.As(err, &ended) {
		return err
	}
	notes, err := os.ReadFile(results)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var failures []error
	last := -1
	for line := range strings.Lines(string(notes)) {
		var code int
		if _, err := fmt.Sscan(line, &last, &code); err != nil || last < 0 || last >= len(commands) {
			return fmt.Errorf("%s: its results file was modified", what)
		}
		if code != 0 {
			failures = append(failures, &failure{fmt.Sprintf("%s[%d], line %d,", what, last, commands[last].Line), code})
		}
	}
	if next := last + 1; next < len(commands) { // it ended the script: exit, or set -e
		where := fmt.Sprintf("%s[%d], line %d,", what, next, commands[next].Line)
		if ended != nil {
			failures = append(failures, &failure{where, ended.code})
		} else if next+1 < len(commands) {
			s.say("%s exited the script: the remaining commands are skipped", where)
		}
	}
	return errors.Join(failures...)
}

// run runs a program to its end. Its output, and that of what it leaves in the
// background, goes to the log.
func (s *Setup) run(ctx context.Context, what string, args ...string) error {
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
		if p.Signal(syscall.SIGTERM) == nil {
			return ctx.Err()
		} // else it has ended
	}
	output.Flush()
	if code := p.ExitCode(); code != 0 {
		return &failure{what, code}
	}
	return nil
}

// lookPath finds a program by the agent's PATH.
func lookPath(name string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	return exec.LookPath(name)
}
