package lifecycle

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file keeps data, backup and dataRole of a contract's ComputeContracts up to date. These
// fields are not part of the fingerprint, so a change to them replaces no guest.

// These messages are published in the record.
const (
	messageNoBackups       = "the contract has data but no entry in spec.backups; add an entry with the contract's name through the API"
	messageBackupsWithheld = "waiting for approval through the API: the contract changed in the record after the recipient of its backups was approved; review it and run `kubectl infra agree`"
)

// lacksBackups reports whether a contract has data but no entry in spec.backups.
func (d *Deployment) lacksBackups(contract string) bool {
	c := d.contract(contract)
	return c != nil && c.Data != nil && d.Spec.BackupOf(contract) == nil
}

func (d *Deployment) backupsWithheld(contract string) bool {
	return compute.BackupsWithheld(&d.Spec.InfraSpec, d.contract(contract))
}

// agreedData returns a contract's data if a user has approved it through the API, and nil otherwise.
func (d *Deployment) agreedData(contract string) *v1alpha1.ContractData {
	c := d.contract(contract)
	if c == nil || d.lacksBackups(contract) || d.backupsWithheld(contract) {
		return nil
	}
	return c.Data
}

// needsRollback reports whether data.from names a backup that only a new guest can receive.
func (s step) needsRollback(cc *v1alpha1.ComputeContract) bool {
	data := s.Deployment.agreedData(s.name)
	if data == nil || data.From == "" {
		return false
	}
	return compute.Data(cc).PendingFrom == data.From && !compute.AwaitsRestore(cc)
}

// outdatedEmpty reports whether a guest that still waits for its data is due for replacement. Such a
// guest has nothing to move.
func (s step) outdatedEmpty() bool {
	c := s.Deployment.contract(s.name)
	switch {
	case !s.runnable() || s.Deployment.withheld(s.name):
		return false
	case s.entry == nil || !s.matches(s.entry, s.current) || s.replacementEntry != nil:
		return false
	case !compute.AwaitsRestore(s.current) || compute.Departing(s.current):
		return false
	}
	return c.Replace == v1alpha1.ReplaceOnChange && !upToDate(s.Deployment, c, s.current)
}

// replacesEmpty reports whether to release such a guest now. The guest is fenced first, which fails
// with a Conflict if the guest has claimed its data in the meantime.
func (s step) replacesEmpty() bool {
	mayRequest := s.Gate.Allowed && !s.paused
	return mayRequest && s.outdatedEmpty() && compute.Role(s.current) == v1alpha1.DataFenced
}

// addData adds the agreed data to a spec that has none.
func (s step) addData(spec *v1alpha1.ComputeContractSpec, role v1alpha1.DataRole) {
	data := s.Deployment.agreedData(s.name)
	if data == nil {
		return
	}
	spec.Data, spec.DataRole = data.DeepCopy(), role
	spec.Backup = &v1alpha1.BackupLocation{
		Repository:  v1alpha1.BackupRepository(s.Deployment.Name, s.name),
		SecretRef:   s.Deployment.Spec.BackupOf(s.name).SecretRef.DeepCopy(),
		Latest:      newest(s.data.Backups).ID,
		FromApplied: data.From != "" && data.RestoreKey() == s.data.AppliedFrom,
	}
}

// edit returns a copy of a ComputeContract for the caller to change. All changes to one
// ComputeContract become a single SetData action.
func (r *result) edit(cc *v1alpha1.ComputeContract) *v1alpha1.ComputeContract {
	for i := range r.edits {
		if r.edits[i].UID == cc.UID {
			return r.edits[i].Edited
		}
	}
	edited := cc.DeepCopy()
	r.edits = append(r.edits, Action{Do: SetData, Contract: r.name, Name: cc.Name, UID: cc.UID, Seen: cc, Edited: edited, Confirm: true})
	return edited
}

// syncData adds the SetData actions for a contract. They precede the other actions, because they
// require the observed resourceVersion.
func (s step) syncData(r *result) {
	if s.keepsGuest(r) && !compute.Departing(r.current) {
		s.syncSettings(r, r.current)
		switch {
		case s.outdatedEmpty() && compute.Role(r.edit(r.current)) != "":
			r.edit(r.current).Spec.DataRole = v1alpha1.DataFenced
		case compute.Role(r.current) != "" && !s.moves():
			s.activate(r)
		}
		s.backUpOnNotice(r)
	}
	if s.moves() && inEffect(r.replacementEntry) && staysWithData(r.replacement) {
		s.syncSettings(r, r.replacement)
	}
	changed := slices.DeleteFunc(r.edits, func(a Action) bool {
		return equality.Semantic.DeepEqual(a.Seen.Spec, a.Edited.Spec) && equality.Semantic.DeepEqual(a.Seen.Annotations, a.Edited.Annotations)
	})
	r.edits, r.acts = nil, slices.Concat(changed, r.acts)
}

// staysWithData reports whether a ComputeContract exists, has data, and is not departing.
func staysWithData(cc *v1alpha1.ComputeContract) bool {
	return compute.Role(cc) != "" && !compute.Departing(cc)
}

// unapproved reports whether a guest could still receive a backup, but is not the recipient that a user
// has approved. Whoever can write the record may have requested that guest before the approval.
func (s step) unapproved(cc *v1alpha1.ComputeContract) bool {
	if compute.OwnsData(cc) {
		return false
	}
	approved := contractSpec(s.Deployment, s.Deployment.contract(s.name))
	if cc.Annotations[v1alpha1.AnnotationRequested] == fingerprint(approved) {
		return false
	}
	// The request may exclude more hosts than the contract does, as it does after a notice.
	guest := cc.Spec
	narrower := (len(guest.BidderDIDs) == 0) == (len(approved.BidderDIDs) == 0) &&
		sets.New(approved.BidderDIDs...).HasAll(guest.BidderDIDs...) && sets.New(guest.DenyBidderDIDs...).HasAll(approved.DenyBidderDIDs...)
	guest.BidderDIDs, guest.DenyBidderDIDs = approved.BidderDIDs, approved.DenyBidderDIDs
	return !narrower || guest.Recipient() != approved.Recipient()
}

// syncSettings copies the agreed data and the location of the backups to a ComputeContract. Without
// approval, the ComputeContract keeps the last agreed values.
func (s step) syncSettings(r *result, cc *v1alpha1.ComputeContract) {
	d := s.Deployment
	data := d.agreedData(s.name)
	unapproved := data != nil && s.unapproved(cc)
	if compute.Role(cc) == "" {
		if data != nil && !unapproved {
			s.addData(&r.edit(cc).Spec, v1alpha1.DataActive)
		}
		return
	}
	next := r.edit(cc)
	switch {
	case unapproved:
	case data != nil && (!s.moves() || s.sameData(cc)): // Both guests of a move must transfer the same data.
		next.Spec.Data, next.Spec.Backup.SecretRef = data.DeepCopy(), d.Spec.BackupOf(s.name).SecretRef.DeepCopy()
		next.Spec.Backup.FromApplied = data.From != "" && data.RestoreKey() == s.data.AppliedFrom
	case d.backupsWithheld(s.name), d.lacksBackups(s.name), s.moves(): // Only the removal of data stops backups.
	case compute.Role(cc) == v1alpha1.DataActive && !compute.MayBeFenced(cc):
		next.Spec.Data, next.Spec.Backup, next.Spec.DataRole = nil, nil, ""
		delete(next.Annotations, v1alpha1.AnnotationCreatedWithData)
		delete(next.Annotations, v1alpha1.AnnotationAbortedMove)
		return
	}
	if s.EvidenceErr == nil || s.onHold() {
		next.Spec.Backup.Paused = s.onHold()
	}
	// A guest that has claimed the repository knows its own backups. Each change to its spec would
	// also make its conditions outdated for a moment.
	if latest := newest(s.data.Backups).ID; latest != "" && !compute.Claimed(cc) {
		next.Spec.Backup.Latest = latest
	}
}

// activate makes the contract's guest Active if no move is in progress. The guest has another role
// if it has taken over from a guest that ended in the middle of a move.
func (s step) activate(r *result) {
	cc := r.current
	forced := cc.Annotations[v1alpha1.AnnotationAbortMove] != ""
	if compute.Role(cc) == v1alpha1.DataActive {
		// The annotation permits the guest's claim until the fence has ended. It must then be removed,
		// because the next move can reuse the name in it. A rollback does not wait for a broken guest.
		if !compute.MayBeFenced(cc) || s.needsRollback(cc) && !s.aborted(cc) {
			delete(r.edit(cc).Annotations, v1alpha1.AnnotationAbortMove)
		}
		return
	}
	rivals := slices.DeleteFunc(append([]*v1alpha1.ComputeContract{r.replacement}, s.Untracked...), func(other *v1alpha1.ComputeContract) bool {
		return !compute.MayBackUp(other) || other.UID == cc.UID || other.Labels[v1alpha1.LabelContract] != s.name
	})
	overtaken := !compute.AwaitsRestore(cc) && newest(s.data.Backups).Generation > compute.Data(cc).Generation
	switch {
	case s.paused:
		r.move = blockedMove(s.pausedMessage() + "; the guest continues afterwards")
	case len(rivals) > 0:
		for _, other := range rivals {
			if compute.Role(other) == v1alpha1.DataActive {
				r.edit(other).Spec.DataRole = v1alpha1.DataFenced
			}
		}
		r.move = moveAt(v1alpha1.ReasonFinalBackup, "waiting for the release of "+rivals[0].Name)
	case compute.Role(cc) == v1alpha1.DataFenced && !forced && overtaken:
		r.move = blockedMove("the guest stays fenced, because a later guest has changed the data; stage and request the contract to continue from the newest backup")
	default:
		next := r.edit(cc)
		next.Spec.DataRole, next.Spec.Backup.Predecessor = v1alpha1.DataActive, ""
		next.Spec.Backup.Verify, next.Spec.Backup.Aborted = false, false
		if compute.Role(cc) == v1alpha1.DataStandby && r.replacementEntry != nil {
			next.Spec.Backup.Predecessor = r.replacementEntry.ComputeContract
		}
	}
}

// backUpOnNotice requests a backup after a drain or eviction notice, unless a move requests one.
func (s step) backUpOnNotice(r *result) {
	announced := compute.Notice(r.current)
	if announced == nil || compute.Role(r.current) != v1alpha1.DataActive {
		return
	}
	if backup := r.edit(r.current).Spec.Backup; backup != nil && (r.replacement == nil || backup.Request != string(r.replacement.UID)) {
		backup.Request = fmt.Sprint("notice-", announced.LastTransitionTime.Unix())
	}
}
