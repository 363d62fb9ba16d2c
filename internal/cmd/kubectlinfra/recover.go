package kubectlinfra

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/rescue"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// recoverOptions contains the flags of `kubectl infra recover`.
type recoverOptions struct {
	Streams
	rescue          rescue.Rescue
	keyFile, secret string
	oldIsOff        bool
	timeout         time.Duration
}

// newRecover returns `kubectl infra recover`.
func newRecover(f *factory, s Streams) *cobra.Command {
	o := &recoverOptions{Streams: s}
	cmd := &cobra.Command{
		Use:   "recover [NAME...]",
		Short: "Bring back the guests of a lost installation",
		Long: "Bring back the guests of a lost installation, with their data, Secrets and names. This installation needs the same account and " +
			"backup storage, and you need the recovery key.\n\n" +
			"The command shows a plan, and changes nothing until you agree. It adopts the guests that still run at other hosts, and gives the " +
			"others new guests with their newest backups. Without names, it leaves out what you had deleted. You can interrupt and repeat it.",
		Example: "  kubectl infra recover\n  kubectl infra recover --key recovery.key --dry-run\n  kubectl infra recover blog --key recovery.key --old-installation-is-off",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, recovery.KeyPrefix) }):
				return usage(cmd, "an argument is a key: enter it when the command asks, or use --key FILE")
			case o.rescue.From != "" && (len(args) != 1 || !v1alpha1.IsBackupID(o.rescue.From)):
				return usage(cmd, "--from %q: specify one name, and at least eight digits of a backup's ID", o.rescue.From)
			case o.timeout <= 0:
				return usage(cmd, "--timeout must be positive, got %s", o.timeout)
			case f.contractsKubeconfig != "":
				return usage(cmd, "--contracts-kubeconfig: only an installation that serves its own ComputeContracts can adopt guests")
			}
			o.rescue.Names = args
			err := o.run(cmd.Context(), f)
			if err != nil && cmd.Context().Err() != nil {
				return &exit{code: interrupted, err: errors.New("interrupted: to continue, run the command again")}
			}
			return err
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	flags := cmd.Flags()
	flags.StringVar(&o.keyFile, "key", "", "The file with the recovery key, or - for standard input. By default, the command asks for the key if it needs one.")
	flags.StringVar(&o.secret, "secret", "", "Read the backups in the location that this Secret describes, as [NAMESPACE/]NAME.")
	flags.StringVar(&o.rescue.From, "from", "", "Give the named guest the backup with this ID instead of the newest one.")
	flags.BoolVar(&o.rescue.Rehearsal, "dry-run", false, "Change nothing, and show what the key in --key would bring back if this machine were lost. "+
		"The exit code is 1 if a backup would not return.")
	flags.BoolVar(&o.rescue.NewKey, "new-key", false, "Give new guests and repositories this installation's own key, which you must then save. "+
		"Use this if the earlier machine was stolen.")
	flags.BoolVar(&o.rescue.IgnoreCapacity, "ignore-capacity", false, "Also request the guests for which this machine has no room, so that other hosts can take them.")
	flags.BoolVar(&o.oldIsOff, "old-installation-is-off", false, "Confirm that the earlier installation is switched off for good, and agree to the plan.")
	flags.BoolVar(&o.rescue.ReplaceUnreachable, "replace-unreachable", false, "Also replace the guests at other hosts that do not answer for a minute. "+
		"Their writes since the newest backup are lost.")
	flags.BoolVar(&o.rescue.ReportLost, "report-lost", false, "Tell your tenants that their guests on the earlier machine are lost. "+
		"That also ends a guest whose disk returns.")
	flags.DurationVar(&o.timeout, "timeout", time.Hour, "How long to wait until the guests pass their checks.")
	return cmd
}

func (o *recoverOptions) run(ctx context.Context, f *factory) error {
	c, err := f.quiet().client()
	if err != nil {
		return err
	}
	r, live := &o.rescue, &rescue.Live{Client: c, ReplacesUnreachable: o.rescue.ReplaceUnreachable}
	r.Installation, r.Storage, r.Location, r.CompleteProject = live, c.Recovery(), secretRef(o.secret), compose.CompleteSecret
	plan, err := o.plan(ctx)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if err := o.printPlan(ctx, f, plan); err != nil {
		return err
	}
	if r.Rehearsal {
		return o.printRehearsal(plan)
	}
	if err := plan.Refusal(); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if len(plan.Steps) > 0 {
		if err := o.confirm(ctx); err != nil {
			return err
		}
	}
	if err := plan.Apply(ctx); err != nil {
		return fmt.Errorf("%w; to continue, run the command again", err)
	}
	missing := o.await(ctx, f, live, plan)
	if err := o.printNames(ctx, c, plan); err != nil {
		return err
	}
	if len(missing) == 0 && live.HasProblems(ctx, o.Clock.Now) {
		fmt.Fprintln(o.Err, "Warning: something else needs attention: see kubectl infra status")
	}
	if advice := plan.KeyAdvice(ctx, prompt.IsTerminal(o.rawOut)); advice != "" { // Keys must not reach a log.
		fmt.Fprintf(o.hints(), "\n%s\n", advice)
	}
	printMachineSettings(o.Out, plan)
	if len(missing) > 0 {
		return fmt.Errorf("these guests are not back:\n  %s", strings.Join(missing, "\n  "))
	}
	return nil
}

// plan asks for the key only if the installation's own keys leave a repository locked.
func (o *recoverOptions) plan(ctx context.Context) (plan *rescue.Plan, err error) {
	r := &o.rescue
	if o.keyFile != "" {
		if r.Keys, err = readKeys(o.keyFile, o.In); err != nil {
			return nil, err
		}
	}
	plan, err = r.Plan(ctx)
	locked := errors.Is(err, rescue.ErrWrongKey) || err == nil && plan.Has(recoverplan.Locked)
	if locked && r.Keys == nil && prompt.IsTerminal(o.In) {
		if r.Keys, err = o.askForKeys(ctx); err != nil {
			return nil, err
		}
		plan, err = r.Plan(ctx)
	}
	if errors.Is(err, rescue.ErrWrongKey) {
		return nil, fmt.Errorf("%w: pass the key of the installation that wrote them with --key FILE", err)
	}
	return plan, err
}

// askForKeys reads keys without an echo. A file with several keys arrives as several lines.
func (o *recoverOptions) askForKeys(ctx context.Context) ([][]byte, error) {
	fmt.Fprint(o.Err, "Recovery key (end with an empty line): ")
	defer fmt.Fprintln(o.Err)
	var text []byte
	for {
		line, err := prompt.Secret(ctx, o.In)
		switch {
		case err != nil:
			return nil, err
		case line == "" && text == nil:
			return nil, nil
		case line == "":
			return recovery.ReadKeys("the input", bytes.NewReader(text))
		}
		text = append(text, line+"\n"...)
	}
}

func (o *recoverOptions) confirm(ctx context.Context) error {
	switch {
	case o.oldIsOff:
		return nil
	case !prompt.IsTerminal(o.In):
		return errors.New("nothing was changed: if the earlier installation is switched off for good, add --old-installation-is-off")
	}
	fmt.Fprint(o.Err, "Is your earlier installation switched off for good? (y/N): ")
	if yes, err := prompt.Yes(ctx, o.In); !yes {
		return cmp.Or(err, errors.New("canceled: nothing was changed"))
	}
	return nil
}

// await waits for the guests, and returns one line for each that is not back.
func (o *recoverOptions) await(ctx context.Context, f *factory, live *rescue.Live, plan *rescue.Plan) (missing []string) {
	deadline, steps := time.Now().Add(o.timeout), o.newProgress(false)
	live.Progress, _ = f.dataOptions(live.Client, o.Streams, steps) // It fails only for --contracts-kubeconfig.
	for i := range plan.Items {
		item := &plan.Items[i]
		if item.State.LeftOut() || item.Unrelated() {
			continue
		}
		name := printable.Line(rescue.Name(item))
		if plan.Started(item.Ref) {
			steps.show("Waiting for " + name)
		}
		err := plan.Await(ctx, item, deadline)
		if steps.show(""); err != nil {
			missing = append(missing, fmt.Sprintf("%s: %s", name, printable.Line(err.Error())))
		} else if item.Stopped() {
			fmt.Fprintf(o.hints(), "%s is back, but stopped as before; to start it: kubectl infra start %[1]s\n", name)
		} else {
			fmt.Fprintf(o.Out, "%s is ready\n", name)
		}
	}
	return missing
}
