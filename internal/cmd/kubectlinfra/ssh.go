package kubectlinfra

import (
	"slices"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

// newSSH returns `kubectl infra ssh`.
func newSSH(f *factory, s Streams) *cobra.Command {
	var forward, remote, dynamic []string
	var noCommand, forwardAgent bool
	var terminal int
	var user string
	cmd := &cobra.Command{
		Use:        "ssh (NAME | TYPE/NAME) [CONTRACT] [-- COMMAND...]",
		SuggestFor: []string{"shell", "sh", "connect", "attach"},
		Short:      "Log in to a contract's guest, or run a command in it",
		Long: "Log in to a contract's guest, or run a command in it, using OpenSSH's ssh.\n\n" +
			"Like ssh, the command joins the arguments after -- with spaces, and the guest's shell splits the result again. It refuses an argument that " +
			"the shell would split. Pass a shell command as one quoted argument, or use `kubectl infra exec`, which keeps arguments apart.\n\n" +
			"To log in as another user than root, use USER@NAME or -l. You do not need your own key. The command generates one, and the API server signs a certificate that is valid " +
			"for ten minutes. The guest is verified against the host key in the bidder's receipt.",
		Example: "  kubectl infra ssh dev\n  kubectl infra ssh web front -- uname -a\n  kubectl infra ssh web front -l app -t -- top\n" +
			"  kubectl infra ssh web front -L 8080:localhost:80 -N\n  kubectl infra ssh computecontract/scratch",
		RunE: func(cmd *cobra.Command, args []string) error {
			target, command := args, []string(nil)
			if at := cmd.ArgsLenAtDash(); at >= 0 {
				target, command = args[:at], args[at:]
			}
			if len(target) == 0 || len(target) > 2 {
				return usage(cmd, "specify a deployment and a contract, and put any command after --")
			}
			if err := checkJoinable(command); err != nil {
				return err
			}
			var options []string
			for flag, values := range map[string][]string{"-L": forward, "-R": remote, "-D": dynamic} {
				for _, v := range values {
					options = append(options, flag, v)
				}
			}
			if noCommand {
				options = append(options, "-N")
			}
			if forwardAgent {
				options = append(options, "-A")
			}
			if user != "" {
				options = append(options, "-l", user)
			}
			options = append(options, slices.Repeat([]string{"-t"}, min(max(terminal, 0), 2))...)
			return f.withLogin(cmd.Context(), target, func(l *sshLogin) error {
				if len(command) == 0 && prompt.IsTerminal(s.In) {
					f.warnOfProblems(cmd, s, l.guest)
				}
				l.useAgent = forwardAgent
				login := l.options()
				if len(forward)+len(remote)+len(dynamic) > 0 {
					var err error
					if login, err = l.forwardingOptions(cmd.Context()); err != nil {
						return err
					}
				}
				// ssh uses the first value that it gets for a setting. The user's options come
				// first, so that they override the login's options.
				args := slices.Concat(options, login, []string{"--", l.Address}, command)
				return s.raw().run(cmd.Context(), "ssh", args)
			})
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras, client.ComputeContracts),
	}
	cmd.Flags().StringArrayVarP(&forward, "local", "L", nil, "Forward a local port to the guest, like ssh -L: [ADDRESS:]PORT:HOST:PORT.")
	cmd.Flags().StringArrayVarP(&remote, "remote", "R", nil, "Forward a port of the guest to this machine, like ssh -R.")
	cmd.Flags().StringArrayVarP(&dynamic, "dynamic", "D", nil, "Run a SOCKS proxy on a local port, like ssh -D.")
	cmd.Flags().BoolVarP(&noCommand, "no-command", "N", false, "Only forward ports; do not run a command.")
	cmd.Flags().CountVarP(&terminal, "tty", "t", "Allocate a terminal for the command, like ssh -t. Repeat the flag if standard input is not a terminal.")
	cmd.Flags().StringVarP(&user, "login", "l", "", "Log in as this user of the guest instead of root, like ssh -l.")
	cmd.Flags().BoolVarP(&forwardAgent, "forward-agent", "A", false,
		"Forward your SSH agent, like ssh -A. The owner of the guest's host can use your keys while you are connected.")
	return cmd
}
