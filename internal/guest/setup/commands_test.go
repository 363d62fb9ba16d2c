//go:build linux

package setup

import (
	"errors"
	"os"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
)

// The items of a command list run as one script, so a shell construct can span several items. The
// error names the first item that failed.
func testCommands(t *testing.T, table *process.Table) {
	for name, c := range map[string]struct {
		items        []string
		log, failure string
	}{
		"here-document":  {items: []string{"cat <<END", "a=1", "", "# kept", "END", "echo after"}, log: "a=1\n\n# kept\nafter\n"},
		"unterminated":   {items: []string{"cat <<END", "a=1"}, log: "a=1\n"},
		"continued line": {items: []string{`echo a \`, "b"}, log: "a b\n"},
		"pipe":           {items: []string{"echo a |", "tr a b &&", "echo c"}, log: "b\nc\n"},
		"quote":          {items: []string{"echo 'a", "b'"}, log: "a\nb\n"},
		"case":           {items: []string{"case x in", "x) echo x;;", "esac"}, log: "x\n"},
		"condition":      {items: []string{"if false", "then echo no", "else echo yes", "fi"}, log: "yes\n"},
		"function":       {items: []string{"f()", "{ echo $1; }", "f a"}, log: "a\n"},
		"exit status":    {items: []string{"(exit 3)", "# comment", "echo $?"}, log: "3\n", failure: "runcmd[0] failed with exit code 3"},
		"after a loop":   {items: []string{"for i in 1; do", "echo $i", "done", "", "(exit 4)", "true"}, log: "1\n", failure: "runcmd[4] failed with exit code 4"},
		"in a statement": {items: []string{"true", "(exit 5) <<END", "END", "true"}, failure: "runcmd[1] failed with exit code 5"},
		"syntax error":   {items: []string{"echo a; exec 2>/dev/null", "fi", "echo b"}, log: "a\n", failure: "runcmd[1] failed with exit code 2"},
		"trap":           {items: []string{"trap 'exit 6' EXIT"}, failure: "runcmd failed with exit code 6"},
	} {
		t.Run(name, func(t *testing.T) {
			var log testbinary.Buffer
			s := &Setup{Processes: table, Log: &log, Env: os.Environ(), Dir: t.TempDir()}
			var commands []userdata.Command
			for _, item := range c.items {
				commands = append(commands, userdata.Command{Text: item})
			}
			got := ""
			var first *failure
			if err := s.runCommands(t.Context(), "runcmd", commands); errors.As(err, &first) {
				got = first.Error()
			} else if err != nil {
				t.Fatal(err)
			}
			if got != c.failure || log.String() != c.log {
				t.Errorf("got failure %q and log %q, want %q and %q", got, log.String(), c.failure, c.log)
			}
		})
	}
}
