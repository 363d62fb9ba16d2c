//go:build e2e

package standalone

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// command is a command of the tutorial, with the output that the page shows for it.
type command struct{ user, line, output string }

var (
	prompt = regexp.MustCompile(`(?m)^(alice|bob)\$ ((?:.*\\\n)*.*)\n`)
	// variable matches the values that differ between runs: names of hosted guests, addresses, disk usage and ages.
	variable = regexp.MustCompile(`^([0-9a-f]{32}|.*:\d+|\d+Mi|\d+m)$`)
)

func commandsIn(page string) (commands []command) {
	outputs := prompt.Split(page, -1)[1:]
	for i, match := range prompt.FindAllStringSubmatch(page, -1) {
		output, _, _ := strings.Cut(outputs[i], "```")
		commands = append(commands, command{user: match[1], line: match[2], output: output})
	}
	return commands
}

// run runs the command without kubectl. If the page shows an output, run repeats the command until it prints that output.
func (c command) run(m *machine, password string) {
	m.Helper()
	var out string
	if c.output == "" {
		var err error
		out, err = m.do(withoutKubectl+c.line, password+"\n")
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 255 && strings.HasSuffix(c.line, " poweroff") {
			err = nil // The guest closed the connection before the program exited.
		}
		require.NoError(m, err)
	} else {
		want := c.outputPattern()
		testwait.Until(m, c.line, func() (err error) {
			if out, err = m.do(withoutKubectl+c.line, ""); err == nil && !want.MatchString(out) {
				err = fmt.Errorf("the output is\n%s\nwant\n%s", out, c.output)
			}
			if err != nil {
				time.Sleep(time.Second) // each attempt starts several programs
			}
			return err
		})
	}
	m.Logf("%s$ %s\n%s", c.user, c.line, out)
}

func (c command) outputPattern() *regexp.Regexp {
	fields := strings.Fields(c.output)
	for i, field := range fields {
		if fields[i] = regexp.QuoteMeta(field); variable.MatchString(field) {
			fields[i] = `\S*\d\S*`
		}
	}
	return regexp.MustCompile(strings.Join(fields, `\s+`))
}
