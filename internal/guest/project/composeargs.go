package project

import (
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// ComposeArgs is a command line of docker compose.
type ComposeArgs struct {
	// Verb is the command, such as up.
	Verb string
	// Operands has the verb's arguments that are not flags. For run, they are the service and the container's command.
	Operands []string
	flags    *pflag.FlagSet
}

// flagsWithValues lists the flags that take a value, for the verbs whose arguments matter. The empty verb has the global flags.
var flagsWithValues = map[string][]string{
	"":        {"ansi", "env-file", "f", "file", "p", "parallel", "profile", "progress", "project-directory", "project-name", "workdir"},
	"cp":      {"index"},
	"down":    {"rmi", "t", "timeout"},
	"restart": {"t", "timeout"},
	"start":   {"wait-timeout"},
	"up":      {"attach", "exit-code-from", "no-attach", "pull", "scale", "t", "timeout", "wait-timeout"},
	"run": {
		"cap-add", "cap-drop", "e", "entrypoint", "env", "env-from-file", "l", "label", "labels", "name",
		"p", "publish", "pull", "u", "user", "v", "volume", "volumes", "w", "workdir",
	},
}

// ParseComposeArgs reads the arguments of docker compose. It leaves their validation to Compose.
func ParseComposeArgs(args []string) ComposeArgs {
	global := parseFlags("", args)
	if global.NArg() == 0 {
		return ComposeArgs{flags: global}
	}
	flags := parseFlags(global.Arg(0), global.Args()[1:])
	return ComposeArgs{Verb: global.Arg(0), Operands: flags.Args(), flags: flags}
}

// Enabled reports whether one of the verb's Boolean flags is true. The names have no dashes, as in "v" or "volumes".
func (c ComposeArgs) Enabled(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		value, _ := c.flags.GetString(name) // An absent flag is empty, and therefore false.
		enabled, _ := strconv.ParseBool(value)
		return enabled
	})
}

// parseFlags declares every flag that could occur, because pflag would take the argument after an unknown flag for its value.
func parseFlags(verb string, args []string) *pflag.FlagSet {
	flags := pflag.NewFlagSet(verb, pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.SetInterspersed(verb != "" && verb != "run")
	for _, letter := range "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" {
		flags.StringP(string(letter), string(letter), "", "")
	}
	for _, arg := range args {
		arg, _, _ = strings.Cut(arg, "=")
		if name, isLong := strings.CutPrefix(arg, "--"); isLong && flags.Lookup(name) == nil {
			flags.String(name, "", "")
		}
	}
	flags.VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(flagsWithValues[verb], f.Name) {
			f.NoOptDefVal = "true"
		}
	})
	_ = flags.Parse(args) // Compose also uses pflag, so it reports the same error.
	return flags
}
