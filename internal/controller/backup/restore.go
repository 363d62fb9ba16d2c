package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// checkStorage finds the data for a guest that has not been rented yet. The requester waits for the
// reason Restoring, so that a wrong location, password or data.from rents nothing.
func (p *pass) checkStorage(ctx context.Context) error {
	if err := p.open(ctx); err != nil {
		return err
	}
	if err := p.checkOrphan(ctx); err != nil {
		return err
	}
	chosen, err := p.choose(ctx, "")
	if err != nil {
		return err
	}
	p.data().Architecture = p.architectureOf(chosen)
	p.set(v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonRestoring, "the backups can be read; waiting for the guest")
	return nil
}

// choose returns the data for a new guest: a new value of data.from, or else the newest backup. The
// argument final is the predecessor's final backup, if there is one.
func (p *pass) choose(ctx context.Context, final string) (choice, error) {
	if from := p.newFrom(); from != "" {
		return p.resolve(ctx, from)
	}
	if len(p.snapshots) == 0 {
		if final != "" {
			return choice{}, p.repositoryMissing("had backups")
		}
		return choice{}, p.checkEmpty(ctx)
	}
	for _, known := range []string{final, p.c.Spec.Backup.Latest} {
		if _, err := p.snapshots.Find(known); known != "" && err != nil {
			return choice{}, problemf(v1alpha1.ReasonBackupNotFound, "the storage lacks backup %.8s, which is the last known backup of %s; check %s, or set data.from to %.8s, which is the newest backup there",
				known, contractName(p.c), locationName(p.c), p.snapshots[0].ID.String())
		}
	}
	if p.c.Spec.DataRole == v1alpha1.DataStandby { // Its copy is preliminary.
		return choice{snapshot: &p.snapshots[0]}, nil
	}
	chosen, err := chooseSnapshot(p.snapshots, p.c.Spec.Data)
	if err != nil {
		return chosen, problemf(v1alpha1.ReasonInconsistent, "%v; choose one with %s, or set data.from", err, command(p.c, "restore", "--from ID"))
	}
	return chosen, nil
}

// restore gives a new guest its data. An Active guest then claims the repository. A Standby takes no
// lock, so that its long restore does not delay the backups of the guest that still serves.
func (p *pass) restore(ctx context.Context) error {
	if err := p.prepare(ctx); err != nil {
		return err
	}
	active := p.c.Spec.DataRole == v1alpha1.DataActive
	var before predecessor
	if active {
		var err error
		if before, err = p.awaitTurn(ctx); err != nil {
			return err
		}
	}
	if err := p.open(ctx); err != nil {
		return err
	}
	if p.owns() { // The status has missed the claim.
		p.reportClaim()
		return nil
	}
	chosen, err := p.choose(ctx, before.finalBackup)
	if err != nil {
		return err
	}
	claim, warning, err := p.deliver(ctx, chosen, active)
	if errors.Is(err, transfer.ErrConfigured) {
		p.memory.configured = true
		return errInterrupted
	}
	if err != nil {
		return err
	}
	if !active {
		if ports, ok := p.ports(ctx); ok {
			p.data().TakenPorts = ports.Foreign
		}
		p.set(v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonStandby, "the guest waits for the final backup of the guest that it replaces")
		return nil
	}
	imageWarning, err := p.passImagesOn(ctx, chosen)
	if err != nil {
		return err
	}
	if err := p.claim(ctx, claim, before); err != nil {
		return err
	}
	p.data().TakenPorts = nil
	p.reportGap(chosen, before)
	p.reportClaim(warning, imageWarning)
	if c := meta.FindStatusCondition(p.c.Status.Conditions, v1alpha1.ConditionRestored); imageWarning != "" && slices.Contains(normalReasons, c.Reason) {
		p.set(c.Type, c.Status, fault.ReasonBackupUnreadable, c.Message)
	}
	return nil
}

// reportGap reports that a new guest lacks the last changes of the old one, unless the user chose its data.
func (p *pass) reportGap(chosen choice, before predecessor) {
	s := chosen.snapshot
	var cause string
	switch {
	case s == nil || chosen.from != "":
		return
	case chosen.skipped != nil:
		cause = fmt.Sprintf("the newest backup, %.8s, is kept but inconsistent", chosen.skipped.ID.String())
	case !before.ended || before.finalBackup != "":
		return
	case before.contract == nil && s.Kind == repository.Final:
		return
	default:
		cause = "the old guest ended without a final backup"
	}
	p.set(v1alpha1.ConditionRestored, metav1.ConditionTrue, v1alpha1.ReasonPredecessorLost, fmt.Sprintf(
		"%s, so this guest has backup %.8s and lacks the changes since %s; `kubectl infra undelete` lists the disks that hosts still keep", cause, chosen.id(), timeText(s.Time)))
}

// deliver makes the guest's data equal to the choice, and returns the snapshot for the claim. If
// verify is false, it trusts an earlier restore of the same backup.
func (p *pass) deliver(ctx context.Context, chosen choice, verify bool) (claim repository.Snapshot, warning string, err error) {
	data := p.data()
	if !verify && data.Restored == chosen.id() && data.Restoring == chosen.id() {
		return claim, "", nil
	}
	defer p.measure(operationRestore, &err)
	guest, err := p.login(ctx)
	if err != nil {
		return claim, "", err
	}
	if chosen.from != "" {
		claim.AppliedFrom = restoreKeys(p.c.Spec.Data)
	}
	s := chosen.snapshot
	if s == nil || len(s.Paths) == 0 {
		if err := p.startEmpty(ctx, guest); err != nil {
			return claim, "", err
		}
		data.Restoring, data.Restored = chosen.id(), chosen.id()
		return claim, "", nil
	}
	if err := p.checkArchitecture(s); err != nil {
		return claim, "", err
	}
	for i, path := range s.Paths {
		if err := v1alpha1.CheckDataPath(path, s.Paths[:i]...); err != nil {
			return claim, "", fmt.Errorf("set data.from to another backup, because backup %.8s contains the path %.200q: %w", chosen.id(), path, err)
		}
	}
	data.Restoring = chosen.id()
	if p.memory.failures == 0 { // A retry keeps showing the failure.
		p.set(v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonRestoring, fmt.Sprintf("restoring backup %.8s from %s", chosen.id(), timeText(s.Time)))
	}
	if err := p.confirm(ctx); err != nil {
		return claim, "", err
	}
	if err := p.copy(ctx, chosen); err != nil {
		return claim, "", err
	}
	source := p.repo.NewReader(ctx)
	defer source.Close()
	result, err := guest.Restore(ctx, source, transfer.RestoreOptions{
		Tree: s.Tree, Paths: s.Paths, Exclude: p.c.Spec.Data.Exclude, Progress: p.progress(ctx, v1alpha1.OperationRestore),
	})
	if err != nil {
		return claim, "", err
	}
	data.Restored = chosen.id()
	claim.Tree, claim.Paths, claim.Size, claim.Inconsistent = s.Tree, s.Paths, result.Size, s.Inconsistent
	return claim, result.Warning, nil
}

// copy copies the chosen backup if it belongs to another contract.
func (p *pass) copy(ctx context.Context, chosen choice) error {
	if chosen.source == nil {
		return nil
	}
	if err := p.create(ctx); err != nil {
		return err
	}
	report, total := p.progress(ctx, v1alpha1.OperationCopy), chosen.snapshot.Size
	_, err := p.repo.Copy(storage.WithQuota(ctx, true), chosen.source, *chosen.snapshot, p.c.Spec.Data.SizeLimit(), func(bytes int64) { report(min(bytes, total), total) })
	return err
}

// startEmpty checks that a guest which receives no data is still as its image made it.
func (p *pass) startEmpty(ctx context.Context, g Guest) error {
	phase, err := g.Phase(ctx)
	if err != nil {
		return err
	}
	if phase != guest.Unconfigured {
		return transfer.ErrConfigured
	}
	begun := p.data().Restoring
	if earlier, err := p.snapshots.Find(begun); v1alpha1.IsBackupID(begun) && (err != nil || len(earlier.Paths) > 0) {
		return problemf(v1alpha1.ReasonRestoreFailed, "the guest cannot start empty, because it has received files of backup %.8s; stage and request the contract to get another guest", begun)
	}
	return nil
}

// claim adds the snapshot that gives a new guest the next generation.
func (p *pass) claim(ctx context.Context, claim repository.Snapshot, before predecessor) error {
	if err := p.create(ctx); err != nil {
		return err
	}
	w, err := p.repo.Begin(ctx, 0) // A full repository must not prevent a claim.
	if err != nil {
		return err
	}
	defer p.closeWriter(ctx, w)
	if len(claim.Paths) == 0 {
		empty, _ := format.Tree{}.Encode() // Only entries can be invalid.
		if claim.Tree, err = w.SaveBlob(ctx, format.TreeBlob, empty); err != nil {
			return err
		}
	}
	if err := p.checkFence(ctx, before); err != nil {
		return err
	}
	// Another installation may have added a backup during the restore.
	seen := p.snapshots
	if err := p.list(ctx); err != nil {
		return err
	}
	if len(p.snapshots) > 0 && (len(seen) == 0 || seen[0].ID != p.snapshots[0].ID) {
		return errInterrupted
	}
	if err := p.confirm(ctx); err != nil {
		return err
	}
	claim.Kind, claim.Generation, claim.AuthorizedKey = repository.Claim, p.snapshots.Generation()+1, p.c.Status.Attempt.AuthorizedKey
	if claim, err = p.commit(ctx, w, claim, p.readProvenance(ctx)); err != nil {
		return err
	}
	p.added(claim)
	return nil
}

// reportClaim sets both conditions for a new guest that owns the repository.
func (p *pass) reportClaim(warnings ...string) {
	p.reportRestored()
	p.reportUndeclared()
	for _, warning := range warnings {
		if warning == "" {
			continue
		}
		c := meta.FindStatusCondition(p.c.Status.Conditions, v1alpha1.ConditionRestored)
		p.set(c.Type, c.Status, c.Reason, c.Message+"; "+warning)
	}
	if s := p.snapshots[0]; len(s.Paths) > 0 {
		p.reportBackup(s, transfer.BackupResult{})
	} else {
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionUnknown, v1alpha1.ReasonNoBackupYet, "the first backup follows the user data")
	}
}

// reportUndeclared extends Restored if a new guest has received directories that its backups will omit.
func (p *pass) reportUndeclared() {
	s, c := p.snapshots[0], meta.FindStatusCondition(p.c.Status.Conditions, v1alpha1.ConditionRestored)
	omitted := slices.DeleteFunc(slices.Clone(s.Paths), p.c.Spec.Data.Covers)
	if len(omitted) == 0 || c == nil {
		return
	}
	if restored, err := p.snapshots.Find(p.data().Restored); err == nil { // A clone has only its claim.
		s = restored
	}
	reason, message := v1alpha1.ReasonPathNotDeclared, fmt.Sprintf("backup %.8s contains %.200q, which data.paths does not cover, so later backups "+
		"and the next guest do not get all of it; to keep it, add it to data.paths, and if this guest has ended by then, also restore backup %.8[1]s",
		s.ID.String(), strings.Join(omitted, ", "))
	if c.Reason == v1alpha1.ReasonPredecessorLost {
		reason = c.Reason
	}
	p.set(c.Type, c.Status, reason, message+"; "+c.Message)
}

// reportRestored sets Restored to True for a guest that has claimed the repository.
func (p *pass) reportRestored() {
	data := p.data()
	restored, err := p.snapshots.Find(data.Restored)
	switch {
	case meta.IsStatusConditionTrue(p.c.Status.Conditions, v1alpha1.ConditionRestored):
	case data.Generation == 0:
		meta.RemoveStatusCondition(&p.c.Status.Conditions, v1alpha1.ConditionRestored)
	case data.Restored == "":
		p.set(v1alpha1.ConditionRestored, metav1.ConditionTrue, v1alpha1.ReasonNothingToRestore, "the guest has kept its own data")
	case data.Restored == v1alpha1.FromNone || err == nil && len(restored.Paths) == 0:
		p.set(v1alpha1.ConditionRestored, metav1.ConditionTrue, v1alpha1.ReasonNothingToRestore, "the guest started without data")
	default:
		message := fmt.Sprintf("restored backup %.8s", data.Restored)
		if err == nil {
			message += " from " + timeText(restored.Time) + " with " + strings.Join(restored.Paths, ", ")
		}
		if restored.Inconsistent {
			message += "; files changed while that backup was taken"
		}
		p.set(v1alpha1.ConditionRestored, metav1.ConditionTrue, v1alpha1.ReasonRestored, message)
	}
}
