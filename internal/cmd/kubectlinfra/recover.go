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
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// problemsTimeout limits how long `recover` waits for the conditions that its steps have outdated to end.
const problemsTimeout = 15 * time.Second

// recoverOptions contains the flags of `kubectl infra recover`.
type recoverOptions struct {
	Streams
	rescue           client.Rescue
	keyFile, secret  string
	dryRun, oldIsOff bool
	timeout          time.Duration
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
	flags.BoolVar(&o.dryRun, "dry-run", false, "Only check the key and the backups, and show the plan.")
	flags.BoolVar(&o.oldIsOff, "old-installation-is-off", false, "Confirm that the earlier installation is switched off for good, and agree to the plan.")
	flags.BoolVar(&o.rescue.ReplaceUnreachable, "replace-unreachable", false, "Also replace the guests at other hosts that do not answer. "+
		"Their writes since the newest backup are lost.")
	flags.BoolVar(&o.rescue.ReportLost, "report-lost", false, "Tell your tenants that their guests on the earlier machine are lost. "+
		"That also ends a guest whose disk returns.")
	flags.DurationVar(&o.timeout, "timeout", time.Hour, "How long to wait until the guests pass their checks.")
	return cmd
}

func (o *recoverOptions) run(ctx context.Context, f *factory) (err error) {
	r := &o.rescue
	if r.Client, err = f.quiet().client(); err != nil {
		return err
	}
	r.Location, r.CompleteProject = secretRef(o.secret), compose.CompleteSecret
	plan, err := o.plan(ctx)
	if running, ok := errors.AsType[*recoverplan.RunningError](err); ok {
		return fmt.Errorf("nothing was changed, because %w, and two installations must never serve one contract.\n%s", running, changeServersAdvice)
	} else if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if err := o.printPlan(ctx, f, plan); err != nil || o.dryRun {
		return err
	}
	if len(plan.Steps) > 0 {
		if err := o.confirm(ctx); err != nil {
			return err
		}
	}
	failed, err := r.Apply(ctx, plan)
	if err != nil {
		return fmt.Errorf("%w; to continue, run the command again", err)
	}
	missing := o.await(ctx, f, plan, failed)
	if err := o.printNames(ctx, plan, failed); err != nil {
		return err
	}
	if len(missing) == 0 {
		o.awaitNoProblems(ctx)
	}
	if len(plan.Steps)+len(r.Keys) > 0 {
		o.printKeys(ctx)
	}
	if len(missing) > 0 {
		return fmt.Errorf("these guests are not back:\n  %s", strings.Join(missing, "\n  "))
	}
	return nil
}

const changeServersAdvice = `To change servers without losing a write:
  1. On the earlier machine, run "kubectl infra stop NAME" for each guest, which takes a last backup.
  2. There, run "sudo systemctl disable --now infra-apiserver".
  3. Here, run this command again, and then "kubectl infra start NAME" for each guest.
If those guests run on this machine, run "kubectl infra rebuild --offer NAME" first.`

// plan asks for the key only if the installation's own keys leave a repository locked.
func (o *recoverOptions) plan(ctx context.Context) (plan *recoverplan.Plan, err error) {
	r := &o.rescue
	if o.keyFile != "" {
		if r.Keys, err = readKeys(o.keyFile, o.In); err != nil {
			return nil, err
		}
	}
	plan, err = r.Plan(ctx)
	locked := errors.Is(err, client.ErrWrongKey) || err == nil && slices.ContainsFunc(plan.Items, func(i recoverplan.Item) bool { return i.State == recoverplan.Locked })
	if locked && r.Keys == nil && prompt.IsTerminal(o.In) {
		if r.Keys, err = o.askForKeys(ctx); err != nil {
			return nil, err
		}
		plan, err = r.Plan(ctx)
	}
	if errors.Is(err, client.ErrWrongKey) {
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
func (o *recoverOptions) await(ctx context.Context, f *factory, plan *recoverplan.Plan, failed map[string]error) (missing []string) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	steps := o.newProgress(false)
	defer steps.show("")
	for i := range plan.Items {
		item := &plan.Items[i]
		err := failed[item.Name]
		switch {
		case item.State.LeftOut():
			continue
		case !item.State.Recovered():
			err = errors.New("see the plan above")
		case err == nil:
			options, _ := f.dataOptions(o.rescue.Client, o.Streams, steps) // It fails only for --contracts-kubeconfig.
			steps.show("Waiting for " + itemName(item))
			err = o.rescue.Await(ctx, item.Ref, options)
		}
		if steps.show(""); err != nil {
			missing = append(missing, fmt.Sprintf("%s: %s", itemName(item), printable.Line(err.Error())))
		} else if item.Stopped() {
			fmt.Fprintf(o.hints(), "%s is back, but stopped as before; to start it: kubectl infra start %[1]s\n", itemName(item))
		} else {
			fmt.Fprintf(o.Out, "%s is ready\n", itemName(item))
		}
	}
	return missing
}

// awaitNoProblems gives the controllers time to withdraw their reports of orphans and unknown receipts.
func (o *recoverOptions) awaitNoProblems(ctx context.Context) {
	var problems []problem.Problem
	_ = wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, problemsTimeout, true, func(context.Context) (bool, error) {
		problems = problem.List(o.rescue.Client.ReadWorkspace(ctx, o.rescue.Client), o.Clock.Now())
		return len(problems) == 0, nil
	})
	if len(problems) > 0 {
		fmt.Fprintln(o.Err, "Warning: something else needs attention: see kubectl infra status")
	}
}

// printKeys shows the keys only on a terminal, so that they reach no log.
func (o *recoverOptions) printKeys(ctx context.Context) {
	const advice = "New guests use this installation's own key. Replace your saved recovery key with "
	if prompt.IsTerminal(o.rawOut) {
		if response, err := o.rescue.Client.Recovery().Keys(ctx, recovery.KeyRequest{}); err == nil {
			fmt.Fprintf(o.Out, "\n%sall of these lines:\n%s", advice, recovery.FormatKeys(response.Keys))
			return
		}
	}
	fmt.Fprintf(o.hints(), "\n%sthe output of: kubectl infra recovery-key export\n", advice)
}
