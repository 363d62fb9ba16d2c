//go:build linux

package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// statement is a sequence of bootcmd or runcmd items that together form complete shell syntax. It
// is usually one item, but a here-document, a loop or a continued line can span several.
type statement struct {
	name string // the name of its first item, for messages
	text string
	// The complete field is false if the command list ends with items that do not form valid shell
	// syntax.
	complete bool
}

// runCommands runs commands as one shell script, as cloud-init does: directories and variables carry
// over, and a failed command does not stop the script. The script records the exit code of each
// statement, so that any failure is reported.
func (s *Setup) runCommands(ctx context.Context, what string, commands []userdata.Command) error {
	script, results := filepath.Join(s.Dir, "scripts", what+".sh"), filepath.Join(s.Dir, "scripts", what+".results")
	statements, err := s.statements(ctx, what, commands, script)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	// infra_guest_note records an exit code. It preserves $?, except under set -e, where a nonzero
	// status would end the script.
	fmt.Fprintf(&b, "#!/bin/sh\ninfra_guest_note() { echo \"$@\" >>'%s'; case $- in *e*) return 0;; esac; return \"$2\"; }\n", results)
	for i, statement := range statements {
		b.WriteString(statement.text)
		if statement.complete {
			fmt.Fprintf(&b, "{ infra_guest_note %d $?; } 2>/dev/null\n", i)
		}
	}
	if err := errors.Join(writeProgram(script, b.Bytes()), os.WriteFile(results, nil, 0o600)); err != nil {
		return err
	}
	err = s.Run(ctx, what, script)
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
		if _, err := fmt.Sscan(line, &last, &code); err != nil || last < 0 || last >= len(statements) {
			return fmt.Errorf("%s: its results file was modified", what)
		}
		if code != 0 {
			failures = append(failures, &failure{statements[last].name, code})
		}
	}
	switch next := last + 1; {
	case next < len(statements) && ended != nil: // exit, set -e or a syntax error
		failures = append(failures, &failure{statements[next].name, ended.code})
	case next+1 < len(statements):
		s.logf("%s exited the script: the remaining commands are skipped", statements[next].name)
	case ended != nil && len(failures) == 0: // a trap on EXIT
		failures = append(failures, ended)
	}
	return errors.Join(failures...)
}

// statements groups commands into statements. It checks their syntax with the guest's shell, using
// scratch as a temporary file.
func (s *Setup) statements(ctx context.Context, what string, commands []userdata.Command, scratch string) ([]statement, error) {
	quiet := *s
	quiet.Log = io.Discard
	var all []statement
	var next statement
	for i, command := range commands {
		next.text += command.Text + "\n"
		if next.name == "" {
			if onlyComments(command.Text) {
				continue
			}
			next.name = fmt.Sprintf("%s[%d]", what, i)
			if command.Line > 0 {
				next.name += fmt.Sprintf(", line %d,", command.Line)
			}
		}
		// Check whether the statement is complete by enclosing it in braces. The shell accepts the
		// closing brace only where a new command can begin.
		if err := writeProgram(scratch, []byte("{\n"+next.text+"}\n")); err != nil {
			return nil, err
		}
		var invalid *failure
		switch err := quiet.Run(ctx, what, "/bin/sh", "-n", scratch); {
		case err == nil:
			next.complete = true
			all, next = append(all, next), statement{}
		case !errors.As(err, &invalid):
			return nil, err
		}
	}
	if next.name != "" {
		all = append(all, next)
	}
	return all, nil
}

func onlyComments(text string) bool {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			return false
		}
	}
	return true
}
