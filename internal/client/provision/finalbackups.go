package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// SkipFinalBackups marks the guests of contracts, so that they end without a final backup. Call it
// before the change that ends the guests. If that change fails, call the returned function, which
// removes the marks. The client must serve the ComputeContracts.
func SkipFinalBackups(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) (undo func() error, err error) {
	return markGuests(ctx, c, d, contracts, v1alpha1.AnnotationSkipFinalBackup, func(*v1alpha1.ComputeContract) string { return "true" })
}

// SkipStopBackups is like SkipFinalBackups, for a change that stops the guests. The mark comes first, because the
// backup would start a guest that has powered itself off.
func SkipStopBackups(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) (undo func() error, err error) {
	return markGuests(ctx, c, d, contracts, v1alpha1.AnnotationSkipStopBackup, stopGeneration)
}

// stopGeneration returns the generation of a ComputeContract that requests its stop, or is expected to.
func stopGeneration(cc *v1alpha1.ComputeContract) string {
	if cc.Spec.PowerState == v1alpha1.PowerStopped {
		return strconv.FormatInt(cc.Generation, 10)
	}
	return strconv.FormatInt(cc.Generation+1, 10)
}

func markGuests(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string, key string, value func(*v1alpha1.ComputeContract) string) (undo func() error, err error) {
	var marked []*v1alpha1.ComputeContract
	o := &client.DataOptions{Contracts: c}
	undo = func() (err error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		for _, cc := range marked {
			if failed := o.Instruct(ctx, cc, key, ""); failed != nil && !client.IsAbsent(failed) {
				err = errors.Join(err, fmt.Errorf("the guest may still skip its last backup; to prevent that, run `kubectl annotate computecontract %s %s-`: %w",
					cc.Name, key, failed))
			}
		}
		return err
	}
	for _, r := range slices.Concat(d.Status.Requests, d.Status.Replacements) {
		if !slices.Contains(contracts, r.Contract) {
			continue
		}
		cc, err := c.ComputeContract(ctx, r.ComputeContract)
		if err == nil && cc.UID == r.UID && cc.Spec.Data != nil && cc.Annotations[key] != value(cc) {
			marked = append(marked, cc)
			err = o.Instruct(ctx, cc, key, value(cc))
		}
		if err != nil && !client.IsAbsent(err) {
			return nil, errors.Join(err, undo())
		}
	}
	return undo, nil
}

// finalBackups reports the final backups of a deletion, and warns of those that have a problem or fail.
type finalBackups struct {
	*Deletion
	options *client.DataOptions
	warned  map[string]bool
	// obstacle is the present problem of a backup, with its remedy.
	obstacle string
}

func (b *finalBackups) observe(ctx context.Context, d *client.Deployment) {
	b.obstacle = ""
	for _, contract := range b.Contracts {
		g, entry := client.DeclaredGuest{Deployment: d, Contract: contract}, d.EntryOf(contract)
		earlier := client.DeclaredGuest{Deployment: b.Deployment, Contract: contract}.Remembered().FinalBackupFailure
		if failure := g.Remembered().FinalBackupFailure; failure != earlier && failure != "" {
			b.warn(g.String() + ": " + failure)
		}
		if entry.Step != v1alpha1.StepBackingUp && entry.Step != v1alpha1.StepStartingForBackup {
			continue
		}
		if problem := entry.BackupProblem; problem != nil && entry.Cause == v1alpha1.ReasonBackupFailed {
			b.obstacle = printable.Line(fmt.Sprintf("%s waits for its final backup, and reports %s: %s; to give up the changes since the last backup, "+
				"repeat the command with --skip-backup", g, problem.Reason, problem.Message))
			b.warn(b.obstacle)
		}
		if transfer, running := b.options.Transfer(ctx, g); running {
			b.options.Report(transfer)
		} else if entry.Step == v1alpha1.StepStartingForBackup {
			b.options.Report(client.Progress{Step: fault.Steps[entry.Step]})
		}
	}
}

func (b *finalBackups) warn(message string) {
	if !b.warned[message] {
		b.warned[message] = true
		b.options.Warn(printable.Line(message))
	}
}
