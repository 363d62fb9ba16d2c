package userdata

import (
	"regexp"
	"strings"
)

var (
	// addsAccount matches a command that fails if its account exists.
	addsAccount = regexp.MustCompile(`(?:^|[;&(]|\bsudo)\s*'?(?:/usr/sbin/)?(useradd|groupadd|adduser|addgroup)'?\s`)
	// tolerant matches a line that expects the failure, or has an option that prevents it.
	tolerant    = regexp.MustCompile(`\|\||\b(if|then|else)\b|groupadd.*\s'?(-\w*f|--force)|add(user|group).*\s'?--system|adduser'?(\s+[^-\s]\S*){2}`)
	opensBranch = regexp.MustCompile(`(\bthen|\belse|\|\|\s*[{\\]?)\s*$`)
)

// UnconditionalAccountCommand returns the name of a command with which the user data creates a user or a
// group without checking whether it exists, or "".
func (in *Inspector) UnconditionalAccountCommand(data []byte) string {
	var plan *Plan
	if p := new(parser); in.run(p, func() (err error) { plan, err = p.parse(data); return err }) != nil {
		return ""
	}
	var text strings.Builder
	for _, script := range append(plan.Scripts, Script{Commands: plan.BootCommands}) {
		text.Write(script.Content)
		for _, command := range script.Commands {
			text.WriteString("\n" + command.Text)
		}
		text.WriteString("\n")
	}
	inBranch := false
	for line := range strings.Lines(text.String()) {
		line = strings.TrimSpace(line)
		switch match := addsAccount.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "#"):
		case opensBranch.MatchString(line):
			inBranch = true
		case line == "fi" || line == "}":
			inBranch = false
		case match != nil && !inBranch && !tolerant.MatchString(line):
			return match[1]
		}
	}
	return ""
}
