package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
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

// FollowFinalBackups reports the final backups of a deletion until they have finished, and warns of
// those that have a problem or fail. It ignores a ComputeContract that it cannot read. If ctx ends while
// a backup has a problem, it returns that problem with its remedy.
func FollowFinalBackups(ctx context.Context, x *Deletion, o *client.DataOptions) (obstacle string) {
	for _, r := range x.Deployment.Status.Requests {
		if !slices.Contains(x.Contracts, r.Contract) || !x.Deployment.HasData(r.Contract) {
			continue
		}
		g, warned := client.DeclaredGuest{Deployment: x.Deployment, Contract: r.Contract}, ""
		err := client.Poll(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
			cc, err := o.Contracts.ComputeContract(ctx, r.ComputeContract)
			if err != nil || cc.UID != r.UID {
				return true, err
			}
			obstacle = ""
			switch c := compute.DataFailure(cc.Status.Conditions, v1alpha1.ConditionBackedUp); {
			case c != nil && c.Reason == v1alpha1.ReasonFinalBackupFailed:
				o.Warn(g.String() + ": " + printable.Line(c.Message))
				return true, nil
			case compute.Data(cc).Finished || cc.Status.Phase.Finished():
				return true, nil
			case c != nil && !model.Enabled(cc.Annotations[v1alpha1.AnnotationSkipFinalBackup]):
				obstacle = fmt.Sprintf("%s waits for its final backup, and reports %s; to give up the changes since the last backup, "+
					"repeat the command with --skip-backup", g, printable.Line(c.Reason+": "+c.Message))
				if warned != c.Reason {
					warned = c.Reason
					o.Warn(obstacle)
				}
			}
			if transfer, ok := client.TransferOf(cc); ok {
				o.Report(transfer)
			} else if compute.StartedForBackup(cc) {
				o.Report(client.Progress{Step: client.StepBackupStart})
			}
			return false, nil
		})
		if err != nil && ctx.Err() != nil {
			return obstacle
		}
		obstacle = ""
	}
	return ""
}
