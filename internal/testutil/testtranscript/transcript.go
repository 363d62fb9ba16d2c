// Package testtranscript runs the console blocks of the documentation.
package testtranscript

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// timeout ends a transcript that waits in vain.
const timeout = 5 * time.Minute

var consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")

// typedCommand matches a command in a transcript, with its here-document or its indented lines.
var typedCommand = regexp.MustCompile(`(?m)^\$ (.*<<'EOF'\n(?s:.*?)\nEOF|.*(?:\n {4}.*)*)\n`)

// Transcript is a sequence of commands, and what they print.
type Transcript struct {
	commands []string
	output   string
}

// Read returns the transcript below a page's second-level heading. An empty heading selects the whole page.
func Read(t testing.TB, page, heading string) Transcript {
	t.Helper()
	content, err := os.ReadFile(page)
	require.NoError(t, err)
	text := string(content)
	if heading != "" {
		_, text, _ = strings.Cut(text, "\n## "+heading+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
	}
	var tr Transcript
	for _, block := range consoleBlock.FindAllStringSubmatch(text, -1) {
		for _, command := range typedCommand.FindAllStringSubmatch(block[1], -1) {
			tr.commands = append(tr.commands, command[1])
		}
		tr.output += typedCommand.ReplaceAllString(block[1], "")
	}
	require.NotEmpty(t, tr.commands, "%s has no transcript below %q", page, heading)
	return tr
}

// Walkthrough returns the README's way from a record to a shell.
func Walkthrough(t testing.TB, readme string) Transcript {
	t.Helper()
	tr := Read(t, readme, "From a record to a shell")
	return tr.After("kubectl apply", "kubectl wait infras --all --for=condition=Ready --timeout=2m")
}

// Then returns a transcript that continues with another one, in the same shell.
func (tr Transcript) Then(next Transcript) Transcript {
	return Transcript{commands: slices.Concat(tr.commands, next.commands), output: tr.output + next.output}
}

// After adds a silent command after those that have a prefix. It stands for the pause in which a reader types.
func (tr Transcript) After(prefix, wait string) Transcript {
	tr.commands = slices.Clone(tr.commands)
	for i, command := range tr.commands {
		if strings.HasPrefix(command, prefix) {
			tr.commands[i] += "\n" + wait + " >/dev/null"
		}
	}
	return tr
}

// Follow runs the commands in one shell. They must print what the page shows, where an ellipsis stands for any text.
func (tr Transcript) Follow(t testing.TB, shell Shell) {
	t.Helper()
	want := "^" + strings.ReplaceAll(regexp.QuoteMeta(tr.output), "…", ".*") + "$"
	require.Regexp(t, want, shell.Run(t, strings.Join(tr.commands, "\n")))
}

// Shell is a user's terminal. Its fields mean the same as in exec.Cmd.
type Shell struct {
	Dir         string
	Env         []string
	SysProcAttr *syscall.SysProcAttr
}

// Command returns the command that runs a script until its first error.
func (s Shell) Command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = s.Dir, s.Env, s.SysProcAttr
	cmd.WaitDelay = time.Minute
	return cmd
}

// Run runs a script that must succeed, and returns its output and its errors.
func (s Shell) Run(t testing.TB, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	out, err := s.Command(ctx, script).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}
