package backup

import (
	"encoding/json"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// stoppedByOwner reports whether the user or the guest itself has stopped the guest.
func stoppedByOwner(c *v1alpha1.ComputeContract) bool {
	return compute.Stopped(c) && !compute.Suspended(c)
}

// stopping reports whether the user has stopped the guest, and only a backup or its host delays that. Each backup
// of such a guest ends its programs, and nothing starts them again.
func stopping(c *v1alpha1.ComputeContract) bool {
	deferred := c.Status.Attempt != nil && c.Status.Attempt.StopDeferred
	ignored := compute.Reason(c, v1alpha1.ConditionPowerApplied) == v1alpha1.ReasonPowerUnsupported
	return c.Spec.PowerState == v1alpha1.PowerStopped && !deferred && !ignored
}

// offline returns why a login would fail according to the requester, or nil.
func offline(c *v1alpha1.ComputeContract) error {
	switch {
	case compute.Stopped(c):
		return errStopped
	case compute.Unreachable(c):
		return errUnreachable
	}
	return nil
}

// claimToken returns the value of AnnotationClaimBackups, or "" if the controller has handled that value.
func claimToken(c *v1alpha1.ComputeContract) string {
	if token := printable.Prefix(c.Annotations[v1alpha1.AnnotationClaimBackups], v1alpha1.MaxBackupTokenBytes); token != compute.Data(c).ObservedClaim {
		return token
	}
	return ""
}

// requested reports whether the deployment controller waits for a backup.
func requested(c *v1alpha1.ComputeContract) bool {
	return c.Spec.Backup.Request != "" && c.Spec.Backup.Request != compute.Data(c).ObservedRequest
}

func skipsFinalBackup(c *v1alpha1.ComputeContract) bool {
	return compute.ReleaseRequested(c) && model.Enabled(c.Annotations[v1alpha1.AnnotationSkipFinalBackup])
}

// userDataWait returns how much longer scheduled backups wait for the user data. A backup of
// half-applied user data would become the newest one, which the next guest receives. The wait is
// limited, because user data can run forever, and a user can repair a guest whose user data failed.
func userDataWait(c *v1alpha1.ComputeContract, now time.Time) time.Duration {
	switch configured := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionConfigured); {
	case compute.Adopted(c) || meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.ConditionConfigured):
		return 0
	case c.Status.Phase != v1alpha1.ComputeHeld:
		if !compute.Claimed(c) {
			return 0 // The requester continues only after the claim.
		}
		return model.UserDataTimeout
	case c.Status.HeldAt == nil || c.Status.HeldAt.Sub(now) > model.UserDataTimeout:
		return 0
	case configured != nil && configured.Reason == v1alpha1.ReasonUserDataFailed && compute.Data(c).Restored == v1alpha1.FromNone:
		return 0 // The guest started empty, so its backup supersedes nothing.
	}
	return max(c.Status.HeldAt.Add(model.UserDataTimeout).Sub(now), 0)
}

// overdueAt returns when the guest's backup becomes overdue. The result is zero if the guest needs no
// backup at present.
func overdueAt(c *v1alpha1.ComputeContract, now time.Time) time.Time {
	if !compute.DeclaresData(c) || !compute.HasGuest(c) || c.Status.HeldAt == nil || compute.ReleaseRequested(c) || stoppedByOwner(c) ||
		compute.Data(c).FinalBackup != "" || userDataWait(c, now) > 0 {
		return time.Time{}
	}
	since := compute.LastBackup(c)
	if since.IsZero() || !compute.Adopted(c) && since.Before(c.Status.HeldAt.Time) {
		since = c.Status.HeldAt.Time
	}
	return since.Add(2 * c.Spec.Data.Every())
}

func overdue(c *v1alpha1.ComputeContract, now time.Time) bool {
	at := overdueAt(c, now)
	return !at.IsZero() && !now.Before(at)
}

// An instruction contains what a running task depends on. If it changes, the task is canceled.
type instruction struct {
	uid                               types.UID
	role                              v1alpha1.DataRole
	data                              string // spec.data and the location, as JSON
	releasing, skips, ended, isPaused bool
	stopped                           bool
}

func instructionOf(c *v1alpha1.ComputeContract) instruction {
	b := ptr.Deref(c.Spec.Backup, v1alpha1.BackupLocation{})
	data, _ := json.Marshal([]any{c.Spec.Data, b.Repository, b.SecretRef, b.Predecessor, b.Aborted}) //nolint:errchkjson // API types can be encoded
	return instruction{
		uid: c.UID, role: c.Spec.DataRole, data: string(data),
		releasing: compute.ReleaseRequested(c), skips: skipsFinalBackup(c), ended: compute.Ended(c), isPaused: b.Paused, stopped: compute.Stopped(c),
	}
}

// inputs contains what the outcome of a task depends on. If the inputs change, the controller reads
// the repository again, and retries a failed task at once.
type inputs struct {
	instruction
	latest, request, manual, claim, abort    string
	fromApplied, hasGuest, offline, stopping bool
	required, starts                         bool
}

func inputsOf(c *v1alpha1.ComputeContract) inputs {
	b := ptr.Deref(c.Spec.Backup, v1alpha1.BackupLocation{})
	in := inputs{
		instruction: instructionOf(c), request: b.Request, hasGuest: compute.HasGuest(c), offline: offline(c) != nil, stopping: stopping(c),
		required: compute.RequiresFinalBackup(c), starts: compute.StartedForBackup(c),
		manual: c.Annotations[v1alpha1.AnnotationBackup], claim: c.Annotations[v1alpha1.AnnotationClaimBackups], abort: c.Annotations[v1alpha1.AnnotationAbortMove],
	}
	if !compute.OwnsData(c) { // These fields follow the guest's own backups after its claim.
		in.latest, in.fromApplied = b.Latest, b.FromApplied
	}
	return in
}
