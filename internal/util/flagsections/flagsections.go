// Package flagsections prints the flags of a command in named sections, as kube-apiserver does.
//
// Sections select flags by name, because libraries add the flags of several topics in one call.
package flagsections

import (
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	cliflag "k8s.io/component-base/cli/flag"
)

// Section is a group of flags in the help.
type Section struct {
	// Name is the heading, without the word "flags".
	Name string
	// Patterns select flags by name, with the syntax of [path.Match].
	Patterns []string
}

// other is the name of the last section, which contains the flags that match no pattern.
const other = "Other"

// Use makes the help of a command list its flags in sections. The command must have no subcommands.
func Use(cmd *cobra.Command, sections []Section) {
	cmd.SetUsageFunc(func(cmd *cobra.Command) error {
		flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
		flags.AddFlagSet(cmd.LocalFlags())
		flags.AddFlagSet(cmd.InheritedFlags())
		fmt.Fprintf(cmd.OutOrStderr(), "Usage:\n  %s\n", cmd.UseLine())
		Print(cmd.OutOrStderr(), flags, sections)
		return nil
	})
}

// Print prints each visible flag in the first section that matches it. Flags that match no section
// are printed last, so a new flag is never missing from the help.
func Print(w io.Writer, flags *pflag.FlagSet, sections []Section) {
	var sets cliflag.NamedFlagSets
	for _, s := range sections {
		sets.FlagSet(s.Name) // The first call for each name determines the order.
	}
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			sets.FlagSet(sectionOf(f.Name, sections)).AddFlag(f)
		}
	})
	cliflag.PrintSections(w, sets, Width())
}

func sectionOf(flag string, sections []Section) string {
	matches := func(pattern string) bool {
		ok, _ := path.Match(pattern, flag) // An invalid pattern matches nothing.
		return ok
	}
	for _, s := range sections {
		if slices.ContainsFunc(s.Patterns, matches) {
			return s.Name
		}
	}
	return other
}
