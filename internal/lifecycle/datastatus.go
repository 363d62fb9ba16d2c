package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file computes status.data, which outlives ComputeContracts and contracts. Its newest backup
// is the evidence that keeps a new guest from starting empty if the storage is wrong.

// newest returns the first backup of a list, or the zero value.
func newest(backups []v1alpha1.Backup) v1alpha1.Backup {
	if len(backups) == 0 {
		return v1alpha1.Backup{}
	}
	return backups[0]
}

// rememberData returns the contract's next entry in status.data. An empty list never replaces the
// remembered backups.
func (s step) rememberData() v1alpha1.ContractDataStatus {
	out := v1alpha1.ContractDataStatus{Contract: s.name}
	if i := slices.IndexFunc(s.Deployment.Status.Data, func(e v1alpha1.ContractDataStatus) bool { return e.Contract == s.name }); i >= 0 {
		out = s.Deployment.Status.Data[i]
	}
	var guests []*v1alpha1.ComputeContract
	if s.replacementEntry != nil && s.matches(s.replacementEntry, s.replacement) {
		guests = append(guests, s.replacement)
	}
	if s.entry != nil && s.matches(s.entry, s.current) {
		guests = append(guests, s.current)
	}
	guests = slices.DeleteFunc(guests, func(cc *v1alpha1.ComputeContract) bool { return compute.Role(cc) == "" })
	out.Backups, out.AppliedFrom = currentBackups(out.Backups, guests), s.appliedFrom(out.AppliedFrom, guests)
	out.Previous = s.previous(out.Previous)
	last := newest(out.Backups)
	for _, cc := range guests {
		if last.Kind != v1alpha1.BackupClaim && last.Generation == compute.Data(cc).Generation && last.Generation > 0 {
			out.FinalBackupFailure = ""
		}
	}
	for _, cc := range guests {
		overtaken := slices.ContainsFunc(out.Backups, func(b v1alpha1.Backup) bool {
			return b.Kind != v1alpha1.BackupClaim && b.Generation > compute.Data(cc).Generation
		})
		if loss := finalBackupFailure(cc); loss != "" && (!overtaken || !compute.Claimed(cc)) {
			out.FinalBackupFailure = printable.Prefix(loss, maxMessage)
		}
	}
	return out
}

// currentBackups returns the list of the guest with the highest generation, unless the remembered
// list is newer. Generations start again in a new location, so the list of a running guest that has
// claimed its repository also wins if its newest backup has a later time.
func currentBackups(remembered []v1alpha1.Backup, guests []*v1alpha1.ComputeContract) []v1alpha1.Backup {
	var owner *v1alpha1.ComputeContract
	for _, cc := range guests {
		if len(compute.Data(cc).Backups) > 0 && compute.Data(cc).Generation >= compute.Data(owner).Generation {
			owner = cc
		}
	}
	list := admissibleBackups(compute.Data(owner).Backups)
	if len(list) == 0 {
		return remembered
	}
	was, is := newest(remembered), list[0]
	later := !is.Time.Before(&was.Time)
	running := compute.Claimed(owner) && !Finished(owner)
	switch {
	case is.Generation > was.Generation, later && running:
		return list
	case is.Generation == was.Generation && (later || running):
		return list
	}
	return remembered
}

// appliedFrom returns the agreed value of data.from if a guest has applied it, and "" otherwise. The
// storage also records the value, but a wrong location would apply "none" a second time.
func (s step) appliedFrom(remembered string, guests []*v1alpha1.ComputeContract) string {
	data := s.Deployment.agreedData(s.name)
	switch {
	case data == nil || data.RestoreKey() == remembered:
		return remembered
	case slices.ContainsFunc(guests, func(cc *v1alpha1.ComputeContract) bool {
		return cc.Spec.Data.RestoreKey() == data.RestoreKey() && slices.Contains(compute.Data(cc).AppliedFrom, data.RestoreKey())
	}):
		return data.RestoreKey()
	}
	return ""
}

// finalBackupFailure explains which changes a departing guest has not backed up. It returns "" if
// nothing is lost, or if a user has skipped the final backup.
func finalBackupFailure(cc *v1alpha1.ComputeContract) string {
	if c := compute.Condition(cc, v1alpha1.ConditionBackedUp, metav1.ConditionFalse); c != nil && c.Reason == v1alpha1.ReasonFinalBackupFailed && compute.Departing(cc) {
		return cmp.Or(c.Message, "the last changes are not backed up")
	}
	accountedFor := compute.LastWriteOf(cc) == compute.WriteBackedUp || model.Enabled(cc.Annotations[v1alpha1.AnnotationSkipFinalBackup])
	if !Finished(cc) || !compute.Claimed(cc) || accountedFor {
		return ""
	}
	what := "its last changes"
	if last := compute.LastIntactBackup(cc); !last.IsZero() {
		what = "changes since " + last.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("the guest has ended, and %s are not backed up; if the host has kept the disk, `kubectl infra undelete` gets it back", what)
}

// admissibleBackups returns a list without the entries that the API would reject.
func admissibleBackups(backups []v1alpha1.Backup) []v1alpha1.Backup {
	kinds := []v1alpha1.BackupKind{"", v1alpha1.BackupScheduled, v1alpha1.BackupManual, v1alpha1.BackupFinal, v1alpha1.BackupClaim}
	return slices.DeleteFunc(slices.Clone(backups[:min(len(backups), v1alpha1.MaxListedBackups)]), func(b v1alpha1.Backup) bool {
		return !v1alpha1.IsBackupID(b.ID) || b.Time.IsZero() || b.Size < 0 || b.Generation < 0 || !slices.Contains(kinds, b.Kind)
	})
}

// dataStatus returns status.data. If the API's limits require it, every list loses its oldest
// backups, and the removed contracts with the oldest backups are forgotten.
func (d *Deployment) dataStatus(results []result) []v1alpha1.ContractDataStatus {
	var declared, removed []v1alpha1.ContractDataStatus
	for _, r := range results {
		switch {
		case !validName(r.name) || len(r.data.Backups) == 0 && r.data.FinalBackupFailure == "":
		case d.contract(r.name) != nil:
			declared = append(declared, r.data)
		default:
			removed = append(removed, r.data)
		}
	}
	for _, e := range d.Status.Data {
		if !slices.ContainsFunc(results, func(r result) bool { return r.name == e.Contract }) {
			removed = append(removed, e)
		}
	}
	slices.SortFunc(removed, func(a, b v1alpha1.ContractDataStatus) int {
		return cmp.Or(newest(b.Backups).Time.Compare(newest(a.Backups).Time.Time), cmp.Compare(a.Contract, b.Contract))
	})
	out := slices.Concat(declared, removed)
	out = out[:min(len(out), maxRequests)]
	for i := range out {
		out[i].Backups = out[i].Backups[:min(len(out[i].Backups), maxRememberedBackups/len(out))]
	}
	return out
}

// maxRememberedBackups limits the backups in status.data, so that the deployment stays well below
// the size limit of the store.
const maxRememberedBackups = v1alpha1.MaxListedBackupsTotal / 2
