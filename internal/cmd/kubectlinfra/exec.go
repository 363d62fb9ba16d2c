package kubectlinfra

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

const joinHelp = "Like ssh, the command joins the arguments after -- with spaces, and the guest's shell splits the result again. " +
	"Pass a shell command as one quoted argument. `kubectl infra exec` keeps arguments apart."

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
			var words []string
			for _, arg := range args[at:] {
				words = append(words, printable.ShellQuote(arg))
			}
			err := f.withLogin(cmd.Context(), args[:at], func(l *sshLogin) error {
				return s.raw().run(cmd.Context(), "ssh", slices.Concat(options, l.options(), []string{"--", l.Address, strings.Join(words, " ")}))
			})
			if e, ok := errors.AsType[*exit](err); ok && e.code == programNotFound && strings.Contains(args[at], " ") {
				fmt.Fprintf(s.Err, "Warning: exec treats %s as the name of a program; to run a shell command, put sh -c before it\n", words[0])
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

// warnIfSplit prints a warning if joining a command's arguments loses the boundaries of one of
// them. A single argument is a shell command, which the user expects the shell to split.
func warnIfSplit(w io.Writer, command []string, alternative string) {
	if i := slices.IndexFunc(command, shellSplits); i >= 0 && len(command) > 1 {
		fmt.Fprintf(w, "Warning: the arguments are joined with spaces, so the guest's shell does not keep %q as one argument; "+
			"quote the whole command as one argument, or use %s\n", printable.Truncate(command[i], 60), alternative)
	}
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
