package problem

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// plainWord matches text that no shell interprets.
var plainWord = regexp.MustCompile(`^[\w:./-]+$`)

// Title names the object and the reason.
func (p *Problem) Title() string { return printable.Line(p.Object) + ": " + p.Reason }

// CommandLine returns the remedy's command for a shell. The flags must be quoted, and start with a space.
// Valid names need no quotes, and shells disagree about them, so a command with another word is omitted.
func (p *Problem) CommandLine(program, flags string) string {
	return commandLine(program, p.Command, flags)
}

// CommandLines is like CommandLine, and also returns the commands that follow.
func (p *Problem) CommandLines(program, flags string) (lines []string) {
	for _, command := range append([][]string{p.Command}, p.Then...) {
		if line := commandLine(program, command, flags); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

func commandLine(program string, command []string, flags string) string {
	if len(command) == 0 || slices.ContainsFunc(command, func(word string) bool { return !plainWord.MatchString(word) }) {
		return ""
	}
	return program + " " + strings.Join(command, " ") + flags
}

// Text describes the problem in several lines. The arguments are those of CommandLine.
func (p *Problem) Text(program, flags string) string {
	details := string(p.Severity)
	if !p.Since.IsZero() {
		details += ", since " + p.Since.UTC().Format(time.RFC3339)
	}
	lines := []string{p.Title() + " (" + details + ")"}
	if p.Message != "" { // The label keeps a host's text from posing as a command.
		lines = append(lines, "Cause: "+p.Message)
	}
	if !p.Deadline.IsZero() {
		lines = append(lines, "Deadline: "+p.Deadline.UTC().Format(time.RFC3339))
	}
	lines = append(lines, "Remedy: "+p.Remedy+".")
	for _, command := range p.CommandLines(program, flags) {
		lines = append(lines, "  "+command)
	}
	return strings.Join(lines, "\n  ")
}

// Summary returns a sentence that counts problems.
func Summary(count int) string {
	switch count {
	case 0:
		return "Nothing needs attention."
	case 1:
		return "1 problem needs attention."
	}
	return fmt.Sprintf("%d problems need attention.", count)
}
