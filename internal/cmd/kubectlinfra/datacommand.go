package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

// dataCommand contains the flags that `kubectl infra backup`, `move` and `restore` share.
type dataCommand struct {
	Streams
	yes, wait, quiet     bool
	stopFirst, force     bool
	output, fieldManager string
	timeout              time.Duration
	dryRun               dryRunMode
}

// dataOperation performs a command on the guest that the arguments name.
type dataOperation func(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions) error

// complete adds the arguments, the shared flags and the operation to a command.
func (m *dataCommand) complete(cmd *cobra.Command, f *factory, run dataOperation) *cobra.Command {
	cmd.Long += "\n\nOn a terminal, the command asks before it replaces a guest, or claims or deletes backups. Use --yes to skip the question. " +
		"If you press Ctrl-C or --timeout expires, the operation continues."
	cmd.ValidArgsFunction = f.completeContracts(client.Infras, client.EphemeralInfras)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 0 || len(args) > 2:
			return usage(cmd, "specify one guest, as `kubectl infra list` shows it")
		case !slices.Contains([]string{"", "name", "json", "yaml"}, m.output):
			return usage(cmd, "unable to match a printer suitable for the output format %q, allowed formats are: json,name,yaml", m.output)
		case m.timeout <= 0:
			return usage(cmd, "--timeout must be positive, got %s", m.timeout)
		}
		c, g, err := f.contract(cmd.Context(), args)
		if err != nil {
			return err
		}
		p := m.newProgress(m.quiet)
		defer p.show("")
		o, err := f.dataOptions(c, m.Streams, p)
		if err != nil {
			return err
		}
		o.DryRun, o.FieldManager, o.Wait = string(m.dryRun), m.fieldManager, m.wait
		o.Confirm = func(_ context.Context, consequences string) error {
			if m.yes || !prompt.IsTerminal(m.In) {
				return nil
			}
			fmt.Fprintln(m.Err, consequences)
			return m.askToContinue(cmd.Context(), "nothing was changed")
		}
		if o.StopFirst, o.Force = m.stopFirst, m.force; !m.yes && prompt.IsTerminal(m.In) {
			o.Ask = func(consequences string) bool {
				p.show("")
				return o.Confirm(cmd.Context(), consequences) == nil
			}
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), m.timeout)
		defer cancel()
		if err = run(ctx, c, g, o); err != nil && cmd.Context().Err() != nil {
			return &exit{code: interrupted, err: err}
		}
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
			return fmt.Errorf("timed out after %s, before the API server answered: the operation may have begun", m.timeout)
		}
		return err
	}
	flags := cmd.Flags()
	flags.BoolVarP(&m.yes, "yes", "y", false, "Do not ask for confirmation.")
	flags.BoolVar(&m.wait, "wait", true, "Wait until the operation is complete.")
	flags.BoolVarP(&m.quiet, "quiet", "q", false, "Do not print progress messages.")
	flags.DurationVar(&m.timeout, "timeout", time.Hour, "How long to wait until the operation is complete.")
	flags.StringVarP(&m.output, "output", "o", "", "Output format. One of: (json, name, yaml).")
	flags.StringVar(&m.fieldManager, "field-manager", "kubectl-infra", "Name of the manager used to track field ownership.")
	completeFlag(cmd, "output", oneOf("json", "name", "yaml"))
	m.dryRun.addFlagWithOptionalValue(cmd)
	return cmd
}

// addMoveFlags adds the flags of the commands that replace a guest.
func (m *dataCommand) addMoveFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&m.stopFirst, "stop-first", false, "If the host has no room for both guests, end the old one after its final backup, before the new one starts. "+
		"The downtime is then longer, and another tenant can take the slot.")
	cmd.Flags().BoolVar(&m.force, "force", false, "Continue a restore or an abort although the other guest may still serve, "+
		"or has writes that neither a backup nor a kept disk contains. Also move a project without the files of mounts that are not backed up.")
}

// dataOptions returns options that print warnings and progress to standard error.
func (f *factory) dataOptions(c *client.Client, s Streams, p *progress) (*client.DataOptions, error) {
	contracts, err := f.contracts(c)
	return &client.DataOptions{Contracts: contracts, Report: p.update, Warn: func(message string) {
		p.show("") // A pending obstacle must not be printed at the same time.
		fmt.Fprintln(s.Err, "Warning: "+message)
	}}, err
}

// newProgress returns a printer for progress messages, which prints nothing if quiet is true.
func (s Streams) newProgress(quiet bool) *progress {
	p := &progress{out: s.Err, clock: s.Clock, started: s.Clock.Now()}
	if quiet {
		p.out = io.Discard
	}
	return p
}

// printResult prints the outcome of a move or a restore. It uses the word "done" if the operation
// is complete, and the words "requested" otherwise.
func (m *dataCommand) printResult(r *client.DataResult, contract, done, requested string) (err error) {
	switch m.output {
	case "name":
		_, err = fmt.Fprintln(m.Out, r.Deployment.Target)
		return err
	case "json", "yaml":
		return m.encode(manifest(r.Deployment), m.output)
	}
	if !r.Completed {
		done = requested
	}
	if !r.Changed {
		done += " (no change)"
	}
	_, err = fmt.Fprintf(m.Out, "%s contract/%s %s%s\n", r.Deployment.Target, contract, done, m.dryRun.suffix())
	return err
}
