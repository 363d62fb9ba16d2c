package kubectlinfra

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

// programNotFound is the exit code of a shell that cannot find a program.
const programNotFound = 127

// newExec returns `kubectl infra exec`.
func newExec(f *factory, s Streams) *cobra.Command {
	var terminal int
	var user string
	cmd := &cobra.Command{
		Use:   "exec (NAME | TYPE/NAME) [CONTRACT] -- PROGRAM [ARG...]",
		Short: "Run a program in a guest, with exactly the given arguments",
		Long: "Run a program in a guest, with exactly the given arguments. Spaces, quotes and characters such as $ and * have no " +
			"special meaning. To use a shell, run sh -c.\n\n" +
			"The program reads this command's standard input. The exit code is that of the program, or 255 if the connection failed.",
		Example: "  kubectl infra exec dev -- touch 'my notes.txt'\n  kubectl infra exec dev -- sh -c 'cd /etc && pwd'\n" +
			"  kubectl infra exec -it dev -- top\n  tar -c src | kubectl infra exec dev -- tar -x --no-same-owner",
		RunE: func(cmd *cobra.Command, args []string) error {
			at := cmd.ArgsLenAtDash()
			if at < 1 || at > 2 || at == len(args) {
				return usage(cmd, "specify a guest, and put the program after --, as in `kubectl infra exec NAME -- ls -l`")
			}
			// With -e none, ssh passes a line that starts with ~ to the program.
			options := []string{"-e", "none", "-T"}
			if terminal > 0 {
				options = append(options[:2], slices.Repeat([]string{"-t"}, min(terminal, 2))...)
			}
			if terminal == 1 && !prompt.IsTerminal(s.In) {
				fmt.Fprintln(s.Err, "Warning: standard input is not a terminal, so the program gets none; to allocate one anyway, use -tt")
			}
			if user != "" {
				options = append(options, "-l", user)
			}
			err := f.withLogin(cmd.Context(), args[:at], func(l *sshLogin) error {
				return s.raw().run(cmd.Context(), "ssh", slices.Concat(options, l.options(), []string{"--", l.Address, quoteWords(args[at:])}))
			})
			if e, ok := errors.AsType[*exit](err); ok && e.code == programNotFound && strings.Contains(args[at], " ") {
				fmt.Fprintf(s.Err, "Warning: exec treats %s as the name of a program; to run a shell command, put sh -c before it\n", quoteWords(args[at:at+1]))
			}
			return err
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras, client.ComputeContracts),
	}
	cmd.Flags().CountVarP(&terminal, "tty", "t", "Allocate a terminal for the program. Repeat the flag if standard input is not a terminal.")
	cmd.Flags().BoolP("stdin", "i", false, "Accepted as in kubectl exec. The program always gets the standard input.")
	cmd.Flags().StringVarP(&user, "login", "l", "", "Run the program as this user of the guest instead of root.")
	return cmd
}

// quoteWords returns a shell command that runs a program with exactly the given arguments.
func quoteWords(args []string) string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = printable.ShellQuote(arg)
	}
	return strings.Join(words, " ")
}

// checkJoinable returns an error if joining a command's arguments loses the boundaries of one of
// them. A single argument is a shell command, which the user expects the shell to split.
func checkJoinable(command []string) error {
	if i := slices.IndexFunc(command, shellSplits); i >= 0 && len(command) > 1 {
		return fmt.Errorf("nothing was run, because ssh joins the arguments with spaces, and the guest's shell would not keep %q as one argument: "+
			"use kubectl infra exec, or quote the whole command as one argument", printable.Truncate(command[i], 60))
	}
	return nil
}

// shellSplits reports whether a shell would drop an argument or split it into several words. An
// operator on its own, such as && or 2>&1, is intended for the shell and does not count.
func shellSplits(arg string) bool {
	if strings.Trim(arg, ";&|<>0123456789") == "" {
		return arg == ""
	}
	var open rune
	escaped := false
	for _, r := range arg {
		switch {
		case escaped:
			escaped = false
		case r == '\\' && open != '\'':
			escaped = true
		case r == open:
			open = 0
		case open != 0:
		case r == '\'' || r == '"':
			open = r
		case strings.ContainsRune(" \t\n;&|", r):
			return true
		}
	}
	return open != 0 // An unmatched quote joins the argument with the following ones.
}
