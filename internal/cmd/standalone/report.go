package standalone

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"socialweb.computer/infra-apiserver/internal/relay"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// report prints the results of checks for the commands setup and status.
type report struct {
	out io.Writer
	// problems counts the results that need attention.
	problems int
}

// line prints one result. It escapes the text, because other accounts and servers supply parts of it.
func (r *report) line(label, format string, args ...any) {
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		fmt.Fprintf(r.out, "%-12s %s\n", label, printable.Line(line))
		label = ""
	}
}

// problem prints a result that needs attention.
func (r *report) problem(label, format string, args ...any) {
	r.problems++
	r.line(label, "Problem: "+format, args...)
}

// check prints err as a problem, unless err is nil.
func (r *report) check(label string, err error) {
	if err != nil {
		r.problem(label, "%v", err)
	}
}

// relayAdvice returns the block that prepares a relay, if that block is the remedy for err.
// Otherwise, it returns "".
func relayAdvice(err error, server relay.Server) string {
	unprepared, ok := errors.AsType[*relay.UnpreparedError](err)
	if !ok || unprepared.Script == "" {
		return ""
	}
	return fmt.Sprintf("\n\nTo prepare the relay, paste this block into a shell on it. The block limits the user %s to remote port forwarding.\n\n%s",
		server.User, unprepared.Script)
}
