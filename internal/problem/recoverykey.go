package problem

import (
	"slices"

	"socialweb.computer/infra-apiserver/internal/model/compute"
)

// ReasonKeyNotExported is the reason for backups whose recovery key only the installation has.
const ReasonKeyNotExported = "RecoveryKeyNotExported"

// KeyState says whether anyone has a copy of the installation's recovery key.
type KeyState int

// These are the states of the recovery key.
const (
	// KeyUnknown means that the server has not been asked, or has not answered.
	KeyUnknown KeyState = iota
	KeyExported
	KeyNotExported
)

// KeyStateOf returns the state for the server's answer to the question whether the key was never exported.
func KeyStateOf(neverExported bool, err error) KeyState {
	switch {
	case err != nil:
		return KeyUnknown
	case neverExported:
		return KeyNotExported
	}
	return KeyExported
}

// UsesRecoveryKey reports whether the backups of a guest have the default password, which is derived from the recovery key.
// With subjects, it considers only those guests.
func (w *Workspace) UsesRecoveryKey(subjects ...Subject) bool {
	for name, cc := range w.Contracts {
		if compute.DeclaresData(cc) && cc.Spec.Backup.SecretRef == nil && (len(subjects) == 0 || slices.ContainsFunc(subjects, w.SubjectOfContract(name).Concerns)) {
			return true
		}
	}
	return false
}

func (w *Workspace) ofRecoveryKey() []Problem {
	if w.Key != KeyNotExported || !w.UsesRecoveryKey() {
		return nil
	}
	return []Problem{{
		Subject: accounts, Reason: ReasonKeyNotExported, Severity: Warning, Message: "only this installation has its recovery key, without which nobody can read the backups",
		Remedy: "Save the key in a password manager", Command: []string{"recovery-key", "export"},
	}}
}
