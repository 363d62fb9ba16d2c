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

var (
	// These match the help of cobra, and the usage text of infra-guest.
	commandList  = regexp.MustCompile(`(?m)^Available Commands:\n(?: {2}.*\n)+\n`)
	listEntry    = regexp.MustCompile(`(?m)^ {2}(\S+)`)
	guestCommand = regexp.MustCompile(`(?m)^ {2}infra-guest (\w+) \[?--`)
	helpFooter   = regexp.MustCompile(`(?ms)^(Global Flags:|Use ").*`)
	flagName     = regexp.MustCompile(`(?m)^ {2}(?:-\w, | {4})--\S+(?: \S+)*`)
)

// flagReference documents the programs in dir. It reads their help, because main packages cannot
// be imported.
func flagReference(ctx context.Context, dir string) (string, error) {
	var index, body strings.Builder
	queue := [][]string{{"infra-apiserver"}, {"infra-controller"}, {"kubectl-infra"}, {"infra-guest"}, {"infra-vm"}}
	for len(queue) > 0 {
		command := queue[0]
		text, err := help(ctx, dir, command)
		if err != nil {
			return "", err
		}
		name, depth := strings.Join(command, " "), len(command)-1
		fmt.Fprintf(&index, "%s- [%s](#%s)\n", strings.Repeat("  ", depth), name, strings.Join(command, "-"))
		fmt.Fprintf(&body, "\n##%s %s\n\n", strings.Repeat("#", depth), name)
		writeHelp(&body, text)
		queue = slices.Concat(subcommands(command, text), queue[1:])
	}
	return "# Flag reference\n\nThis page contains the `--help` text of each command. Flags that a subcommand inherits are listed under its program.\n\n" +
		index.String() + body.String(), nil
}

// help runs a command with --help. The output does not depend on the program's path or on the
// caller's environment.
func help(ctx context.Context, dir string, command []string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(dir, command[0])) //nolint:gosec // a program of this project
	cmd.Args, cmd.Env = slices.Concat(command, []string{"--help"}), []string{"HOME=~"}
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
	for _, m := range slices.Concat(listEntry.FindAllStringSubmatch(commandList.FindString(text), -1), guestCommand.FindAllStringSubmatch(text, -1)) {
		// Omit cobra's help command and its completion command for each shell.
		if m[1] != "help" && command[len(command)-1] != "completion" {
			found = append(found, slices.Concat(command, m[1:]))
		}
	}
	return slices.CompactFunc(found, slices.Equal)
}

func writeHelp(out *strings.Builder, text string) {
	usage, flags, _ := strings.Cut(helpFooter.ReplaceAllString(text, ""), "\nFlags:\n")
	if description, rest, ok := strings.Cut(usage, "\nUsage:\n"); ok {
		fmt.Fprintf(out, "%s\n\n", inline(description))
		usage = "Usage:\n" + rest
	}
	fmt.Fprintf(out, "```text\n%s\n```\n", strings.TrimSpace(usage))
	descriptions := flagName.Split(flags, -1)
	heading := "\n| Flag | Description |\n|---|---|\n"
	for i, name := range flagName.FindAllString(flags, -1) {
		if !strings.HasSuffix(name, "--help") {
			fmt.Fprintf(out, "%s| %s | %s |\n", heading, inline("`"+strings.TrimSpace(name)+"`"), inline(strings.ReplaceAll(descriptions[i+1], "\n", "\n\n")))
			heading = ""
		}
	}
}
