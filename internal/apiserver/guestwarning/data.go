package guestwarning

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// dataFate describes what happens to the data of a guest that ends. It returns "" if the guest has
// no backups.
func dataFate(c *v1alpha1.ComputeContract) string {
	switch {
	case c.Spec.Data == nil:
		return ""
	case compute.StopBackup(c) != "":
		return "the backup from its stop has its last changes; backups are kept"
	case model.Enabled(c.Annotations[v1alpha1.AnnotationSkipFinalBackup]):
		return "no final backup is taken" + unsaved(c) + "; earlier backups are kept"
	case compute.LastWriteOf(c) == compute.WriteOnDisk:
		return compute.MessageBackupStart + "; backups are kept"
	case compute.Stopped(c):
		return "no final backup is taken of this stopped guest" + unsaved(c) + waitsForUser(c) + "; earlier backups are kept"
	case compute.Unreachable(c):
		return "the guest does not answer for a final backup" + unsaved(c) + waitsForUser(c) + "; earlier backups are kept"
	}
	return "a final backup is attempted first; backups are kept" + missingPaths(c)
}

// unreachedGuests returns the warnings for adopted guests with data that a write ends before the first
// login. Their contracts are not Deployed yet.
func (w Warner) unreachedGuests(ctx context.Context, old, updated *deployment) (warnings []string) {
	for _, r := range old.status.Requests {
		if was := old.requested(r.Contract); was == nil || was.Data == nil || updated.requested(r.Contract) != nil {
			continue
		}
		c, ok := w.get(ctx, "computecontracts", r.ComputeContract, "").(*v1alpha1.ComputeContract)
		if !ok {
			continue
		}
		adopted := compute.Adopted(c) && !compute.Undeleting(c) && c.Status.Attempt != nil
		if adopted && c.Status.Receipt == nil && !compute.Departing(c) {
			g := guest{Deployment: argument(old.kind, old.Name), Contract: r.Contract, Award: path.Base(c.Status.Attempt.RFP.URI)}
			g.Data = "its final backup waits, because this installation has not logged in to the guest yet; backups are kept"
			warnings = append(warnings, g.Warning())
		}
	}
	return warnings
}

// waitsForUser returns a clause if a guest that cannot be backed up does not end by itself, and otherwise "".
func waitsForUser(c *v1alpha1.ComputeContract) string {
	if compute.RequiresFinalBackup(c) {
		return ", and the release waits for that backup or for --skip-backup"
	}
	return ""
}

// unsaved returns a clause that says which changes no backup has, or "" if no backup is known.
func unsaved(c *v1alpha1.ComputeContract) string {
	if c.Status.Data == nil || len(c.Status.Data.Backups) == 0 {
		return ""
	}
	return ", so changes since " + c.Status.Data.Backups[0].Time.UTC().Format(time.RFC3339) + " are not backed up"
}

// missingPaths returns a clause that names the declared paths which a guest lacks, or "" if the guest
// reports none. Such a path is often mistyped, so the intended directory has no backup.
func missingPaths(c *v1alpha1.ComputeContract) string {
	backedUp := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionBackedUp)
	if backedUp == nil || backedUp.Reason != v1alpha1.ReasonPathMissing {
		return ""
	}
	return "; files outside data.paths are not backed up, and the guest reports PathMissing: " + printable.Excerpt(backedUp.Message, 300)
}

// contractDataFate is like dataFate, for a write to the guest's deployment. It also describes the
// data that a replacement receives.
func (w Warner) contractDataFate(ctx context.Context, old, updated *deployment, name, computeContract string) string {
	if computeContract == "" {
		return ""
	}
	c, ok := w.get(ctx, "computecontracts", computeContract, "").(*v1alpha1.ComputeContract)
	if !ok || c.Spec.Data == nil {
		return ""
	}
	next := updated.requested(name)
	switch from := newFrom(old.requested(name), next, c); {
	case next == nil:
		return dataFate(c)
	case next.Data == nil, from == v1alpha1.FromNone:
		return "the new guest starts without data; backups are kept"
	case from != "":
		return fmt.Sprintf("the new guest starts from backup %s, without later changes", from)
	case compute.PoweredOff(c):
		return "the directories in data.paths move to the new guest; " + compute.MessageBackupStart
	}
	return "the directories in data.paths move to the new guest" + missingPaths(c)
}

// restores reports whether a write replaces the guest of a requested contract by changing
// data.from.
func (w Warner) restores(ctx context.Context, old, updated *deployment, name, computeContract string) bool {
	was, is := old.requested(name), updated.requested(name)
	if is.Replace != v1alpha1.ReplaceOnChange || is.Data == nil || is.Data.From == "" || computeContract == "" {
		return false
	}
	c, ok := w.get(ctx, "computecontracts", computeContract, "").(*v1alpha1.ComputeContract)
	if !ok {
		return false
	}
	from := newFrom(was, is, c)
	// With "none", a running guest claims a missing repository and keeps its data.
	backedUp := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionBackedUp)
	return from != "" && (from != v1alpha1.FromNone || backedUp == nil || backedUp.Reason != v1alpha1.ReasonRepositoryMissing)
}

// newFrom returns the value of data.from that a write puts into effect, or "" if there is none. The
// argument "is" is nil if the write ends the contract.
func newFrom(was, is *v1alpha1.Contract, c *v1alpha1.ComputeContract) string {
	if is == nil || is.Data == nil {
		return ""
	}
	key := is.Data.RestoreKey()
	unchanged := was.Data.RestoreKey() == key && was.Replace == is.Replace
	if unchanged || slices.Contains(ptr.Deref(c.Status.Data, v1alpha1.GuestDataStatus{}).AppliedFrom, key) {
		return ""
	}
	return is.Data.From
}
