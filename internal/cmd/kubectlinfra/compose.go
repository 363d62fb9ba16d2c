package kubectlinfra

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

// newCompose returns `kubectl infra compose`.
func newCompose(f *factory, s Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "compose NAME COMMAND [ARG...]",
		Short: "Run a docker compose command in a deployed project",
		Long: "Run a docker compose command in a project that `kubectl infra deploy` has created. Everything after NAME is passed to " +
			"Compose, so put the flags of this plugin before NAME. The exit code is that of Compose, or 255 if the connection failed.",
		Example: "  kubectl infra compose miniflux ps\n  kubectl infra compose miniflux logs -f db\n  kubectl infra compose miniflux exec -T db pg_dumpall -U app > dump.sql",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && args[1] == "--" {
				args = slices.Delete(args, 1, 2)
			}
			if len(args) < 2 {
				return usage(cmd, "specify a project and a command, as in `kubectl infra compose NAME ps`")
			}
			return f.withLogin(cmd.Context(), args[:1], func(l *sshLogin) error {
				if g, ok := l.guest.(client.DeclaredGuest); ok && !g.Deployment.IsProject() {
					return fmt.Errorf("%s is not a Compose project: use kubectl infra exec", g.Deployment.Describe())
				}
				if err := s.guardCompose(cmd.Context(), args[0], args[1:]); err != nil {
					return err
				}
				out, _ := s.rawOut.(*os.File)
				return s.raw().runCompose(cmd.Context(), l, prompt.IsTerminal(s.In) && prompt.IsTerminal(out), args[1:])
			})
		},
		ValidArgsFunction: f.completeContracts(client.Infras),
	}
	cmd.Flags().SetInterspersed(false)
	return cmd
}

// guardCompose refuses the commands that would not do what they do on the user's computer, and asks before one deletes data.
func (s Streams) guardCompose(ctx context.Context, name string, args []string) error {
	switch command := project.ParseComposeArgs(args); {
	case command.Enabled("h", "help"):
	case command.Verb == "down" && command.Enabled("v", "volume", "volumes"):
		fmt.Fprintf(s.Err, "Warning: this deletes the project's volumes, with all writes since the last backup. To save them first, run: kubectl infra backup %s\n", name)
		return s.askToContinue(ctx, "the volumes are kept")
	case command.Verb == "cp" && !slices.Contains(command.Operands, "-"):
		return fmt.Errorf("cp would use the files of the guest, and not those of your computer, so pipe a tar archive instead:\n"+
			"  kubectl infra compose %s cp SERVICE:PATH - | tar -xf -\n  tar -cf - FILE | kubectl infra compose %[1]s cp - SERVICE:DIRECTORY", name)
	case command.Verb == "up" && command.Enabled("V", "renew-anon-volumes"):
		return fmt.Errorf("--renew-anon-volumes would have no effect, because the guest names these volumes to keep their data: omit the flag; "+
			"to renew one, remove its container, run `kubectl infra exec %s -- docker volume rm VOLUME`, and deploy again", name)
	}
	return nil
}

// runCompose runs docker compose in a guest's project.
func (s Streams) runCompose(ctx context.Context, l *sshLogin, terminal bool, args []string) error {
	options, words := []string{"-e", "none", "-T"}, []string{project.Program, "compose"}
	if terminal {
		options[2] = "-t"
	}
	for _, arg := range args {
		words = append(words, printable.ShellQuote(arg))
	}
	return s.run(ctx, "ssh", slices.Concat(options, l.options(), []string{"--", l.Address, strings.Join(words, " ")}))
}
