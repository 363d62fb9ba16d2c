package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
)

// newSSH returns `kubectl infra ssh`.
func newSSH(f *factory, s Streams) *cobra.Command {
	var forward, remote, dynamic []string
	var noCommand, forwardAgent bool
	var terminal int
	var user string
	cmd := &cobra.Command{
		Use:   "ssh (NAME | TYPE/NAME) [CONTRACT] [-- COMMAND...]",
		Short: "Log in to a contract's guest, or run a command in it",
		Long: "Log in to a contract's guest, or run a command in it, using OpenSSH's ssh.\n\n" +
			"You do not need your own key. The command generates one, and the API server signs a certificate that is valid " +
			"for ten minutes. The guest is verified against the host key in the bidder's receipt.",
		Example: "  kubectl infra ssh web front\n  kubectl infra ssh web front -- uname -a\n  kubectl infra ssh web front -l app -t -- top\n" +
			"  kubectl infra ssh web front -L 8080:localhost:80 -N\n  kubectl infra ssh computecontract/scratch",
		RunE: func(cmd *cobra.Command, args []string) error {
			target, command := args, []string(nil)
			if at := cmd.ArgsLenAtDash(); at >= 0 {
				target, command = args[:at], args[at:]
			}
			if len(target) == 0 || len(target) > 2 {
				return usage(cmd, "specify a deployment and a contract, and put any command after --")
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
				l.useAgent = forwardAgent
				// ssh uses the first value of a setting, so the user's options come first.
				args := slices.Concat(options, l.options(), []string{"--", l.Address}, command)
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

// newSFTP returns `kubectl infra sftp`.
func newSFTP(f *factory, s Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "sftp (NAME | TYPE/NAME) [CONTRACT]",
		Short:   "Transfer files interactively to and from a contract's guest",
		Example: "  kubectl infra sftp web front",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withLogin(cmd.Context(), args, func(l *sshLogin) error {
				return s.raw().run(cmd.Context(), "sftp", append(l.options(), "--", bracketed(l.Address)))
			})
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras, client.ComputeContracts),
	}
}

// newSCP returns `kubectl infra scp`.
func newSCP(f *factory, s Streams) *cobra.Command {
	var recursive, preserve bool
	cmd := &cobra.Command{
		Use:   "scp SOURCE... TARGET",
		Short: "Copy files to and from a contract's guest",
		Long: "Copy files to and from a contract's guest, using OpenSSH's scp. Specify a file in the guest as " +
			"NAME/CONTRACT:PATH, einf/NAME/CONTRACT:PATH or, for a ComputeContract, cc/NAME:PATH.",
		Example: "  kubectl infra scp site.tar web/front:/root/\n  kubectl infra scp -r web/front:/var/log .",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			guest := ""
			for i, arg := range args {
				of, path, isGuest := cutGuest(arg)
				switch {
				case !isGuest:
					continue
				case guest != "" && guest != of:
					return usage(cmd, "%s and %s are different guests: copy the files to this machine first", guest, of)
				}
				guest, args[i] = of, path
			}
			if guest == "" {
				return usage(cmd, "no argument refers to a guest: use NAME/CONTRACT:PATH")
			}
			target, err := f.scpGuest(cmd.Context(), guest)
			if err != nil {
				return err
			}
			return f.withLogin(cmd.Context(), target, func(l *sshLogin) error {
				options := l.options()
				for flag, set := range map[string]bool{"-r": recursive, "-p": preserve} {
					if set {
						options = append(options, flag)
					}
				}
				for i, arg := range args {
					if path, ok := strings.CutPrefix(arg, guestMark); ok {
						args[i] = bracketed(l.Address) + ":" + path
					} else if strings.Contains(arg, ":") && !strings.HasPrefix(arg, "/") {
						args[i] = "./" + arg // Otherwise scp treats the text before the colon as a host.
					}
				}
				return s.raw().run(cmd.Context(), "scp", slices.Concat(options, []string{"--"}, args))
			})
		},
	}
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "Copy directories recursively.")
	cmd.Flags().BoolVarP(&preserve, "preserve", "p", false, "Preserve file times and modes.")
	return cmd
}

// guestMark is a prefix that marks an argument as a path in the guest. No file name can contain it.
const guestMark = "\x00"

// cutGuest splits NAME/CONTRACT:PATH into the guest and the path. It prefixes the path with
// guestMark.
func cutGuest(arg string) (guest, path string, ok bool) {
	guest, path, ok = strings.Cut(arg, ":")
	if !ok || strings.HasPrefix(guest, ".") || strings.HasPrefix(guest, "/") || !strings.Contains(guest, "/") {
		return "", "", false
	}
	return guest, guestMark + path, true
}

// bracketed encloses an IPv6 address in brackets, as scp and sftp require.
func bracketed(address string) string {
	if strings.Contains(address, ":") {
		return "[" + address + "]"
	}
	return address
}

// withLogin calls do with a login to the guest that args refer to.
func (f *factory) withLogin(ctx context.Context, args []string, do func(*sshLogin) error) error {
	c, g, err := f.guest(ctx, args)
	if err != nil {
		return err
	}
	return loggedIn(ctx, c, g, do)
}

func loggedIn(ctx context.Context, c *client.Client, g client.GuestRef, do func(*sshLogin) error) error {
	l, err := newSSHLogin(ctx, c, g)
	if err != nil {
		return err
	}
	return errors.Join(l.explain(ctx, do(l)), l.close())
}

// run runs an OpenSSH program with these streams. If the program fails, the error contains its exit
// code.
func (s Streams) run(ctx context.Context, program string, args []string) error {
	cmd := exec.CommandContext(ctx, program, args...) //nolint:gosec // the program is ssh, scp or sftp, and untrusted arguments follow --
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.In, s.Out, s.Err
	err := cmd.Run()
	if ended := (*exec.ExitError)(nil); errors.As(err, &ended) {
		return &exit{code: max(ended.ExitCode(), 1), killed: !ended.Exited()}
	}
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%s was not found on the PATH: install the OpenSSH client (openssh-client)", program)
	}
	return err
}
