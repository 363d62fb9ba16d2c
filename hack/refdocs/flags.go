package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// These regular expressions parse the help text of the programs.
var (
	commandList  = regexp.MustCompile(`(?m)^(?:[A-Z].* )?[Cc]ommands:\n(?: {2}.*\n)+`)
	listEntry    = regexp.MustCompile(`(?m)^ {2}(\S+)`)
	guestCommand = regexp.MustCompile(`(?m)^ {2}infra-guest (\w+) \[?--`)
	helpFooter   = regexp.MustCompile(`(?ms)^(Global Flags:|Use ").*`)
	flagHeading  = regexp.MustCompile(`(?m)^(?:Flags|[A-Z].* flags):$`)
	flagName     = regexp.MustCompile(`(?m)^ {2}(?:-\w, | {4})(--\S+)(?: \S+)*`)
)

// sharesFlags maps a command to another command whose flags it also accepts. The reference lists
// those flags only once.
var sharesFlags = map[string]string{"infra-apiserver preflight": "infra-apiserver serve"}

const flagIntroduction = `# Flag reference

This page contains the help of each command. The flags that all commands of the plugin accept are listed under
[kubectl-infra options](#kubectl-infra-options). Other flags that a subcommand inherits are listed under its program.

`

// flagReference documents the flags of the programs in dir. It parses each program's help text,
// because main packages cannot be imported.
func flagReference(ctx context.Context, dir string) (string, error) {
	var index, body strings.Builder
	queue := [][]string{{"kubectl-infra"}, {"infra-apiserver"}, {"infra-controller"}, {"infra-guest"}, {"infra-vm"}, {"infra-container"}}
	for len(queue) > 0 {
		command := queue[0]
		text, err := help(ctx, dir, command)
		if err != nil {
			return "", err
		}
		name, depth := strings.Join(command, " "), len(command)-1
		switch depth {
		case 0:
			fmt.Fprintf(&index, "\n- **%s**", link(name, name))
		case 1:
			fmt.Fprintf(&index, "\n  · %s", link(command[1], name))
		}
		fmt.Fprintf(&body, "\n##%s %s\n\n", strings.Repeat("#", depth), name)
		usage, flags := splitHelp(text)
		writeUsage(&body, usage)
		omit := []string{"--help"}
		if other, ok := sharesFlags[name]; ok {
			shared, err := help(ctx, dir, strings.Fields(other))
			if err != nil {
				return "", err
			}
			for _, m := range flagName.FindAllStringSubmatch(shared, -1) {
				omit = append(omit, m[1])
			}
			fmt.Fprintf(&body, "\nThis command also accepts the flags of %s.\n", link(other, other))
		}
		writeFlags(&body, flags, omit)
		queue = slices.Concat(subcommands(command, text), queue[1:])
	}
	return flagIntroduction + strings.TrimSpace(index.String()) + "\n" + body.String(), nil
}

// link returns a Markdown link to the section of a command.
func link(text, command string) string {
	return fmt.Sprintf("[%s](#%s)", text, strings.ReplaceAll(command, " ", "-"))
}

// help runs a command with --help. The output does not depend on the program's path or on the
// caller's environment, and is not wrapped.
func help(ctx context.Context, dir string, command []string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(dir, command[0])) //nolint:gosec // a program of this project
	cmd.Args, cmd.Env = slices.Concat(command, []string{"--help"}), []string{"HOME=~", "COLUMNS=0"}
	out, err := cmd.CombinedOutput()
	// Without a subcommand, infra-guest prints its usage and exits with status 2.
	var exit *exec.ExitError
	if err == nil || errors.As(err, &exit) && exit.ExitCode() == 2 && guestCommand.Match(out) {
		return string(out), nil
	}
	return "", fmt.Errorf("%s: %w: %s", cmd, err, out)
}

func subcommands(command []string, text string) [][]string {
	var found [][]string
	lists := strings.Join(commandList.FindAllString(text, -1), "")
	for _, m := range slices.Concat(listEntry.FindAllStringSubmatch(lists, -1), guestCommand.FindAllStringSubmatch(text, -1)) {
		// Omit cobra's help command and its completion command for each shell.
		if m[1] != "help" && command[len(command)-1] != "completion" {
			found = append(found, slices.Concat(command, m[1:]))
		}
	}
	return slices.CompactFunc(found, slices.Equal)
}

// splitHelp splits a help text before its first section of flags, and drops its footer.
func splitHelp(text string) (usage, flags string) {
	text = helpFooter.ReplaceAllString(text, "")
	if at := flagHeading.FindStringIndex(text); at != nil {
		return text[:at[0]], text[at[0]:]
	}
	return text, ""
}

func writeUsage(out *strings.Builder, usage string) {
	if description, rest, ok := strings.Cut(usage, "\nUsage:\n"); ok {
		fmt.Fprintf(out, "%s\n\n", inline(description))
		usage = "Usage:\n" + rest
	}
	fmt.Fprintf(out, "```text\n%s\n```\n", strings.TrimSpace(usage))
}

// writeFlags writes a table for each section of flags. It skips the flags in the omit argument. If
// that leaves a section empty, it skips the section too.
func writeFlags(out *strings.Builder, flags string, omit []string) {
	sections := flagHeading.Split(flags, -1)
	for n, title := range flagHeading.FindAllString(flags, -1) {
		heading := "\n| Flag | Description |\n|---|---|\n"
		if title != "Flags:" {
			heading = "\n**" + strings.TrimSuffix(title, ":") + "**\n" + heading
		}
		descriptions := flagName.Split(sections[n+1], -1)
		for i, m := range flagName.FindAllStringSubmatch(sections[n+1], -1) {
			if !slices.Contains(omit, m[1]) {
				fmt.Fprintf(out, "%s| %s | %s |\n", heading, inline("`"+strings.TrimSpace(m[0])+"`"), inline(strings.ReplaceAll(descriptions[i+1], "\n", "\n\n")))
				heading = ""
			}
		}
	}
}
