package validation

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var (
	// backupKinds includes the empty string, because another program may add snapshots.
	backupKinds    = []v1alpha1.BackupKind{"", v1alpha1.BackupScheduled, v1alpha1.BackupManual, v1alpha1.BackupFinal, v1alpha1.BackupClaim}
	dataOperations = []v1alpha1.DataOperation{v1alpha1.OperationBackup, v1alpha1.OperationRestore, v1alpha1.OperationCopy}
)

// validateGuestDataStatus checks status.data of a ComputeContract, which may be absent.
func validateGuestDataStatus(s *v1alpha1.GuestDataStatus, path *field.Path) field.ErrorList {
	if s == nil {
		return nil
	}
	errs := validateNotNegative(s.Generation, path.Child("generation"))
	if s.Restoring != v1alpha1.FromNone {
		errs = append(errs, validateOptionalID(s.Restoring, path.Child("restoring"))...)
	}
	if s.Restored != v1alpha1.FromNone {
		errs = append(errs, validateOptionalID(s.Restored, path.Child("restored"))...)
	}
	errs = append(errs, validateOptionalID(s.FinalBackup, path.Child("finalBackup"))...)
	errs = append(errs, validateLength(s.FenceID, v1alpha1.MaxBackupTokenBytes, path.Child("fenceID"))...)
	errs = append(errs, validateLength(s.ObservedRequest, v1alpha1.MaxBackupTokenBytes, path.Child("observedRequest"))...)
	errs = append(errs, validateLength(s.ObservedBackup, v1alpha1.MaxBackupTokenBytes, path.Child("observedBackup"))...)
	errs = append(errs, validateLength(s.ObservedClaim, v1alpha1.MaxBackupTokenBytes, path.Child("observedClaim"))...)
	errs = append(errs, validateFrom(s.MissingFrom, path.Child("missingFrom"))...)
	errs = append(errs, validateFrom(s.PendingFrom, path.Child("pendingFrom"))...)
	for _, list := range []struct {
		name          string
		length, limit int
	}{
		{"appliedFrom", len(s.AppliedFrom), v1alpha1.MaxAppliedFrom},
		{"missingPaths", len(s.MissingPaths), v1alpha1.MaxDataPaths},
		{"listeningPorts", len(s.ListeningPorts), v1alpha1.MaxListeningPorts},
		{"unsavedMounts", len(s.UnsavedMounts), model.MaxUnsavedMounts},
		{"takenPorts", len(s.TakenPorts), v1alpha1.MaxTakenPorts},
	} {
		if list.length > list.limit {
			return append(errs, field.TooMany(path.Child(list.name), list.length, list.limit))
		}
	}
	for i, from := range s.AppliedFrom {
		errs = append(errs, validateRestoreKey(from, path.Child("appliedFrom").Index(i))...)
	}
	for i, mount := range s.UnsavedMounts {
		errs = append(errs, validateLength(mount, MaxMessage, path.Child("unsavedMounts").Index(i))...)
	}
	if b, at := s.StopBackup, path.Child("stopBackup"); b != nil {
		errs = append(errs, validateOptionalID(b.ID, at.Child("id"))...)
		errs = append(errs, validateLength(b.Settings, v1alpha1.MaxBackupTokenBytes, at.Child("settings"))...)
	}
	if r, at := s.LastRequest, path.Child("lastRequest"); r != nil {
		errs = append(errs, validateLength(r.Token, v1alpha1.MaxBackupTokenBytes, at.Child("token"))...)
		errs = append(errs, validateOptionalID(r.BackupID, at.Child("backupID"))...)
		errs = append(errs, validateLength(r.Error, MaxMessage, at.Child("error"))...)
	}
	if p, at := s.Progress, path.Child("progress"); p != nil {
		errs = append(errs, validateEnum(p.Operation, dataOperations, at.Child("operation"))...)
		errs = append(errs, validateNotNegative(p.Bytes, at.Child("bytes"))...)
		errs = append(errs, validateNotNegative(p.TotalBytes, at.Child("totalBytes"))...)
	}
	return append(errs, validateBackupList(s.Backups, path.Child("backups"))...)
}

// validateContractDataStatuses checks status.data of a deployment.
func validateContractDataStatuses(list []v1alpha1.ContractDataStatus, path *field.Path) field.ErrorList {
	if len(list) > MaxContractStatuses {
		return field.ErrorList{field.TooMany(path, len(list), MaxContractStatuses)}
	}
	var errs field.ErrorList
	seen, total := make(map[string]bool, len(list)), 0
	for i, d := range list {
		at := path.Index(i)
		errs = append(errs, validateLabel(d.Contract, at.Child("contract"))...)
		if d.Contract != "" && seen[d.Contract] {
			errs = append(errs, field.Duplicate(at.Child("contract"), printable.Value(d.Contract)))
		}
		seen[d.Contract] = true
		errs = append(errs, validateRestoreKey(d.AppliedFrom, at.Child("appliedFrom"))...)
		if d.Previous != nil {
			errs = append(errs, validateOptionalID(d.Previous.Backup, at.Child("previous", "backup"))...)
			errs = append(errs, validateSize(at.Child("previous"), 2*MaxDeclarationBytes, "the guest", "shorten its fields", d.Previous)...)
		}
		errs = append(errs, validateLength(d.FinalBackupFailure, MaxMessage, at.Child("finalBackupFailure"))...)
		total += len(d.Backups)
		errs = append(errs, validateBackupList(d.Backups, at.Child("backups"))...)
	}
	if total > v1alpha1.MaxListedBackupsTotal {
		errs = append(errs, field.Invalid(path, fmt.Sprintf("(%d backups)", total), fmt.Sprintf("at most %d backups are allowed: list fewer for each contract", v1alpha1.MaxListedBackupsTotal)))
	}
	return errs
}

func validateBackupList(backups []v1alpha1.Backup, path *field.Path) field.ErrorList {
	if len(backups) > v1alpha1.MaxListedBackups {
		return field.ErrorList{field.TooMany(path, len(backups), v1alpha1.MaxListedBackups)}
	}
	var errs field.ErrorList
	for i, b := range backups {
		at := path.Index(i)
		if b.ID == "" {
			errs = append(errs, field.Required(at.Child("id"), "specify the ID of the backup"))
		}
		errs = append(errs, validateOptionalID(b.ID, at.Child("id"))...)
		errs = append(errs, validateEnum(b.Kind, backupKinds, at.Child("kind"))...)
		errs = append(errs, validateNotNegative(b.Size, at.Child("size"))...)
		errs = append(errs, validateNotNegative(b.Generation, at.Child("generation"))...)
	}
	return errs
}

// validateOptionalID checks the ID of a backup, which may be empty.
func validateOptionalID(id string, path *field.Path) field.ErrorList {
	if id == "" || v1alpha1.IsBackupID(id) {
		return nil
	}
	return field.ErrorList{field.Invalid(path, printable.Value(id), "not the ID of a backup: must be 8 to 64 lower case hexadecimal digits")}
}

// validateRestoreKey checks a result of ContractData.RestoreKey.
func validateRestoreKey(key string, path *field.Path) field.ErrorList {
	from, hash, _ := strings.Cut(key, "#")
	return append(validateFrom(from, path), validateLength(hash, v1alpha1.MaxBackupTokenBytes, path)...)
}
