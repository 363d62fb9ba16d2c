package client

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// BackupSummary describes the backups of a contract that declares data.
type BackupSummary struct {
	// ID and Time identify the newest backup. They are empty if no backup is known.
	ID   string       `json:"id,omitempty"`
	Time *metav1.Time `json:"time,omitempty"`
	// Inconsistent is true if files changed while that backup was taken.
	Inconsistent bool `json:"inconsistent,omitempty"`
	// Reason and Message explain why backups are overdue or fail. They are empty otherwise.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

func (v *guestView) pair() *GuestPair {
	return &GuestPair{DeclaredGuest: DeclaredGuest{v.Deployment, v.Spec.Name}, Spec: &v.Spec, Current: v.Current, Next: v.Replacement}
}

// backup returns nil if the contract declares no data.
func (v *guestView) backup() *BackupSummary {
	if v.Spec.Data == nil {
		return nil
	}
	s, p := &BackupSummary{}, v.pair()
	// The first guest claims the repository with an empty snapshot, which does not count as a backup.
	if b := p.Backups(); len(b) > 1 || len(b) == 1 && (b[0].Kind != v1alpha1.BackupClaim || b[0].Size != 0) {
		s.ID, s.Time, s.Inconsistent = b[0].ID, &b[0].Time, b[0].Inconsistent
	}
	if failure := p.Remembered().FinalBackupFailure; failure != "" && !p.Running() {
		s.Reason, s.Message = v1alpha1.ReasonFinalBackupFailed, failure
	}
	if c := v.Status().BackupProblem; c != nil {
		s.Reason, s.Message = c.Reason, c.Message
	}
	return s
}
