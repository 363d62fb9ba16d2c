package backup

import (
	"encoding/json"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/util/health"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func hasData(c *v1alpha1.ComputeContract) bool { return c.Spec.Data != nil && c.Spec.Backup != nil }

func dataOf(c *v1alpha1.ComputeContract) v1alpha1.GuestDataStatus {
	return ptr.Deref(c.Status.Data, v1alpha1.GuestDataStatus{})
}

func releasing(c *v1alpha1.ComputeContract) bool { return c.Spec.Release || c.DeletionTimestamp != nil }

func adopted(c *v1alpha1.ComputeContract) bool { return c.Status.AuthorityID != "" }

// ended reports whether the contract's guest has ended, or the requester has published its release.
func ended(c *v1alpha1.ComputeContract) bool {
	return c.Status.Phase.Finished() || c.Status.Receipt != nil && c.Status.Attempt != nil && c.Status.Attempt.ClosedAt != nil
}

// hasGuest reports whether the requester has accepted a guest that has not ended.
func hasGuest(c *v1alpha1.ComputeContract) bool {
	return c.Status.Receipt != nil && c.Status.Attempt != nil && !ended(c)
}

// holdsData reports whether the guest has data of its own. Nothing is restored into such a guest.
func holdsData(c *v1alpha1.ComputeContract) bool {
	return adopted(c) || c.Status.Phase == v1alpha1.ComputeHeld || dataOf(c).Generation > 0
}

func stopped(c *v1alpha1.ComputeContract) bool {
	return meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.ConditionGuestStopped)
}

// stoppedByOwner reports whether the user or the guest itself has stopped the guest.
func stoppedByOwner(c *v1alpha1.ComputeContract) bool {
	return stopped(c) && reasonOf(c, v1alpha1.ConditionGuestStopped) != v1alpha1.ReasonSuspended
}

// offline returns why a login would fail according to the requester, or nil.
func offline(c *v1alpha1.ComputeContract) error {
	switch {
	case stopped(c):
		return errStopped
	case meta.IsStatusConditionFalse(c.Status.Conditions, v1alpha1.ConditionGuestReachable):
		return errUnreachable
	}
	return nil
}

func reasonOf(c *v1alpha1.ComputeContract, kind string) string {
	if found := meta.FindStatusCondition(c.Status.Conditions, kind); found != nil {
		return found.Reason
	}
	return ""
}

// pendingToken returns the value of an annotation, or "" if the controller has handled that value.
func pendingToken(c *v1alpha1.ComputeContract, annotation, observed string) string {
	if token := truncate(c.Annotations[annotation], v1alpha1.MaxBackupTokenBytes); token != observed {
		return token
	}
	return ""
}

func manualToken(c *v1alpha1.ComputeContract) string {
	return pendingToken(c, v1alpha1.AnnotationBackup, dataOf(c).ObservedBackup)
}

func claimToken(c *v1alpha1.ComputeContract) string {
	return pendingToken(c, v1alpha1.AnnotationClaimBackups, dataOf(c).ObservedClaim)
}

// requested reports whether the deployment controller waits for a backup.
func requested(c *v1alpha1.ComputeContract) bool {
	return c.Spec.Backup.Request != "" && c.Spec.Backup.Request != dataOf(c).ObservedRequest
}

func skipsFinalBackup(c *v1alpha1.ComputeContract) bool {
	return releasing(c) && c.Annotations[v1alpha1.AnnotationSkipFinalBackup] != ""
}

// lastBackup returns the time of the newest backup of this guest, or the zero time.
func lastBackup(c *v1alpha1.ComputeContract) time.Time {
	data := dataOf(c)
	for _, b := range data.Backups {
		if b.Generation == data.Generation && data.Generation > 0 {
			return b.Time.Time
		}
	}
	return time.Time{}
}

// userDataWait returns how much longer scheduled backups wait for the user data. A backup of
// half-applied user data would become the newest one, which the next guest receives. The wait is
// limited, because user data can run forever, and a user can repair a guest whose user data failed.
func userDataWait(c *v1alpha1.ComputeContract, now time.Time) time.Duration {
	switch configured := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionConfigured); {
	case adopted(c) || meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.ConditionConfigured):
		return 0
	case c.Status.Phase != v1alpha1.ComputeHeld:
		if dataOf(c).Generation == 0 {
			return 0 // The requester continues only after the claim.
		}
		return health.UserDataTimeout
	case c.Status.HeldAt == nil || c.Status.HeldAt.Sub(now) > health.UserDataTimeout:
		return 0
	case configured != nil && configured.Reason == v1alpha1.ReasonUserDataFailed && dataOf(c).Restored == v1alpha1.FromNone:
		return 0 // The guest started empty, so its backup supersedes nothing.
	}
	return max(c.Status.HeldAt.Add(health.UserDataTimeout).Sub(now), 0)
}

// overdueAt returns when the guest's backup becomes overdue. The result is zero if the guest needs no
// backup at present.
func overdueAt(c *v1alpha1.ComputeContract, now time.Time) time.Time {
	if !hasData(c) || !hasGuest(c) || c.Status.HeldAt == nil || releasing(c) || stoppedByOwner(c) ||
		dataOf(c).FinalBackup != "" || userDataWait(c, now) > 0 {
		return time.Time{}
	}
	since := lastBackup(c)
	if since.IsZero() || !adopted(c) && since.Before(c.Status.HeldAt.Time) {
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
	data, _ := json.Marshal([]any{c.Spec.Data, b.Repository, b.SecretRef, b.Predecessor}) //nolint:errchkjson // API types can be encoded
	return instruction{
		uid: c.UID, role: c.Spec.DataRole, data: string(data),
		releasing: releasing(c), skips: skipsFinalBackup(c), ended: ended(c), isPaused: b.Paused, stopped: stopped(c),
	}
}

// inputs contains what the outcome of a task depends on. If the inputs change, the controller reads
// the repository again, and retries a failed task at once.
type inputs struct {
	instruction
	latest, request, manual, claim, abort string
	fromApplied, hasGuest, offline        bool
}

func inputsOf(c *v1alpha1.ComputeContract) inputs {
	b := ptr.Deref(c.Spec.Backup, v1alpha1.BackupLocation{})
	in := inputs{
		instruction: instructionOf(c), request: b.Request, hasGuest: hasGuest(c), offline: offline(c) != nil,
		manual: c.Annotations[v1alpha1.AnnotationBackup], claim: c.Annotations[v1alpha1.AnnotationClaimBackups], abort: c.Annotations[v1alpha1.AnnotationAbortMove],
	}
	if !holdsData(c) { // These fields follow the guest's own backups after its claim.
		in.latest, in.fromApplied = b.Latest, b.FromApplied
	}
	return in
}
