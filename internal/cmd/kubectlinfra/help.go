package kubectlinfra

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/util/flagsections"
)

// commandGroup is a section in the list of commands.
type commandGroup struct {
	title    string
	commands []*cobra.Command
}

// addGroups adds the commands to root, and installs the help for all commands. Cobra's own groups
// are not used because they list commands alphabetically.
func addGroups(root *cobra.Command, groups []commandGroup) {
	for _, g := range groups {
		root.AddCommand(g.commands...)
	}
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd != root {
			printUsage(cmd, []commandGroup{{"Commands", cmd.Commands()}})
			return nil
		}
		other := commandGroup{title: "Other commands"}
		for _, sub := range root.Commands() {
			if !slices.ContainsFunc(groups, func(g commandGroup) bool { return slices.Contains(g.commands, sub) }) {
				other.commands = append(other.commands, sub)
			}
		}
		printUsage(root, append(slices.Clone(groups), other))
		return nil
	})
}

// printUsage prints the usage of a command. It omits the global flags, which `kubectl infra options`
// lists.
func printUsage(cmd *cobra.Command, groups []commandGroup) {
	w := cmd.OutOrStderr()
	line := cmd.UseLine()
	if !cmd.HasParent() {
		line = cmd.CommandPath() + " COMMAND [flags]"
	}
	fmt.Fprintf(w, "Usage:\n  %s\n", line)
	if cmd.HasExample() {
		fmt.Fprintf(w, "\nExamples:\n%s\n", cmd.Example)
	}
	for _, g := range groups {
		g.print(w)
	}
	fmt.Fprintf(w, "\nFlags:\n%s\n", cmd.LocalNonPersistentFlags().FlagUsagesWrapped(flagsections.Width()))
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(w, "Use \"%s COMMAND --help\" for the details of a command.\n", cmd.CommandPath())
	}
	fmt.Fprintf(w, "Use \"%s options\" for the flags that every command accepts, such as --context.\n", cmd.Root().CommandPath())
}

func (g commandGroup) print(w io.Writer) {
	if len(g.commands) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s:\n", g.title)
	for _, cmd := range g.commands {
		if !cmd.Hidden {
			fmt.Fprintf(w, "  %-*s  %s\n", cmd.NamePadding(), cmd.Name(), cmd.Short)
		}
	}
}
