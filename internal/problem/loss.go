package problem

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var lossCauses = map[string]string{
	v1alpha1.ReasonHostEnded:         "the host has ended the guest",
	v1alpha1.ReasonGuestUnreachable:  "the guest was replaced because it was unreachable",
	v1alpha1.ReasonFinalBackupFailed: "the guest has ended without a final backup",
}

// ofLosses returns a problem for each loss that has neither expired nor been dismissed.
func (w *Workspace) ofLosses(d *view.Deployment, shadowed bool, now time.Time) (problems []Problem) {
	if d.Meta.DeletionTimestamp != nil {
		return nil
	}
	for _, loss := range d.Status.Losses {
		if isDismissed(d, loss.Award) || model.LossExpired(&loss, now) {
			continue
		}
		p := Problem{
			Subject: Subject{d.GuestName(loss.Contract, shadowed), d.Kind.Name, d.Name, loss.Contract},
			Reason:  ReasonGuestLost, Severity: Critical, Since: loss.At.Time, LostAward: loss.Award,
			Message: fmt.Sprintf("%s, so its writes from %s to %s are missing", cmp.Or(lossCauses[loss.Reason], "the guest was lost"), timeText(loss.Since), timeText(loss.At)),
		}
		switch undeleted := w.undeletedAs(loss.Award); {
		case loss.Backup != "":
			p.describeAbortedWrites(loss)
		case undeleted != "":
			p.Message += "; its disk now runs as " + undeleted
			p.Remedy, p.Command = "Copy what you need from that guest, and dismiss this problem", p.command("status NAME --dismiss")
		case !timeOf(loss.KeptUntil).After(now):
			p.Message += "; the host does not have the disk anymore"
			p.Remedy, p.Command = "Check the service's data, and dismiss this problem", p.command("status NAME --dismiss")
		default:
			p.Message += "; the host promised to keep the disk until " + timeText(*loss.KeptUntil)
			p.Deadline = loss.KeptUntil.Time
			p.Remedy, p.Command = "Bring the guest back", append(p.command("undelete NAME --award"), loss.Award)
			if getsAnotherGuest(d, loss) {
				p.Remedy, p.Command[1] = "Start the old disk as a separate guest, and copy the missing data from it", d.Name+"-"+loss.Contract+"-old"
			}
			p.Remedy += ". A host that is offline, full or drained cannot do this, so in that case contact its owner before the deadline"
		}
		problems = append(problems, p)
	}
	return problems
}

// describeAbortedWrites names the backup of a guest whose move an edit has aborted.
func (p *Problem) describeAbortedWrites(loss v1alpha1.GuestLoss) {
	id := view.ShortID(loss.Backup)
	p.Reason, p.Severity, p.Deadline = v1alpha1.ReasonMoveAborted, Warning, timeOf(loss.KeptUntil)
	p.Message = fmt.Sprintf("an edit has aborted a failed move, so only backup %s has what the failed guest wrote since %s", id, timeText(loss.Since))
	p.Remedy = fmt.Sprintf("If you need those writes, copy them from a guest that you create with `kubectl infra create %s-failed --from %[1]s/%s@%s`. Then dismiss this problem",
		p.Name, p.Contract, id)
	p.Command = p.command("status NAME --dismiss")
}

// ofDeletedInfras returns a problem for each loss that an AtprotoRepo remembers.
func (w *Workspace) ofDeletedInfras(repo *v1alpha1.AtprotoRepo, now time.Time) (problems []Problem) {
	for _, loss := range recovery.DeletedLosses(repo) {
		infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: loss.Name}}
		infra.Status.Losses = []v1alpha1.GuestLoss{loss.GuestLoss}
		for _, d := range w.Deployments {
			if d.Kind == view.Infras && d.Name == loss.Name && d.Meta.DeletionTimestamp == nil { // A new Infra has the name.
				infra.Spec.Contracts, infra.Status.Guests = d.Spec.Contracts, d.Status.Guests
			}
		}
		problems = append(problems, w.ofLosses(view.AsDeployment(infra), false, now)...)
	}
	return problems
}

// ofShrunkenData returns a problem for each contract whose backups have lost nearly all of their data.
func ofShrunkenData(d *view.Deployment, now time.Time) (problems []Problem) {
	for _, data := range d.Status.Data {
		if !d.HasData(data.Contract) || d.Meta.DeletionTimestamp != nil {
			continue
		}
		full := compute.LastFullBackup(data.Backups, d.Declared(data.Contract).Data, now)
		if full == nil || isDismissed(d, full.ID) {
			continue
		}
		s := Subject{d.GuestName(data.Contract, false), d.Kind.Name, d.Name, data.Contract}
		problems = append(problems, Problem{
			Subject: s, Reason: ReasonDataShrank, Severity: Critical, Message: full.String(), Deadline: full.KeptUntil, FullBackup: full.ID,
			Remedy:  "If you have deleted the data on purpose, dismiss this problem with `kubectl infra status " + s.Object + " --dismiss`. Otherwise, restore it",
			Command: s.command("restore NAME --from " + view.ShortID(full.ID)),
		})
	}
	return problems
}

// undeletedAs returns the name of the deployment that runs the disk of an award, or "".
func (w *Workspace) undeletedAs(award string) string {
	for _, cc := range w.Contracts {
		if recovery.HasDiskOf(cc, award) {
			return cc.Labels[v1alpha1.LabelName]
		}
	}
	return ""
}

// getsAnotherGuest reports whether a lost guest's contract has a new guest, or gets one automatically.
func getsAnotherGuest(d *view.Deployment, loss v1alpha1.GuestLoss) bool {
	c := d.Declared(loss.Contract)
	switch {
	case c == nil || c.State != v1alpha1.ContractRequested:
		return false
	case c.Replace == v1alpha1.ReplaceOnFailure || c.Replace == v1alpha1.ReplaceOnChange:
		return true
	}
	return slices.ContainsFunc(d.Status.Guests, func(g v1alpha1.ContractGuest) bool { return g.Contract == loss.Contract && g.Award != loss.Award })
}

func timeText(t metav1.Time) string { return t.UTC().Format(time.RFC3339) }
