package compute

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file answers whether a guest's newest backup has its last write, and what a stop, a move or a release
// must do if it has not.

// FinalBackupTimeout is how long the last backup of a guest may fail, and how long a guest that was off runs for it.
const FinalBackupTimeout = 10 * time.Minute

// MessageBackupStart says what happens to a guest that is started for its last backup.
const MessageBackupStart = "the guest is started for its last backup, so its services run for at most ten minutes, with its routes and connections closed"

// LastWrite tells where a guest's last write is.
type LastWrite int

const (
	// WriteMayFollow means that the guest is not known to be off or fenced.
	WriteMayFollow LastWrite = iota
	// WriteBackedUp means that a backup has the last write.
	WriteBackedUp
	// WriteOnDisk means that the guest is off, and may be started for a backup.
	WriteOnDisk
	// WriteOutOfReach means that the guest is off, and must stay off. Its host has suspended it, or it was
	// stopped with an instruction to skip its backup, or the outcome of its stop is unknown.
	WriteOutOfReach
)

// LastWriteOf returns where the last write of a guest with data is.
func LastWriteOf(c *v1alpha1.ComputeContract) LastWrite {
	switch a := attemptOf(c); {
	case StopBackup(c) != "", Data(c).FinalBackup != "" && !FinalBackupOutdated(c):
		return WriteBackedUp
	case !Stopped(c):
		return WriteMayFollow
	case Suspended(c):
		return WriteOutOfReach
	case PoweredOff(c), a.StopOutcome != "", StartedForBackup(c):
		return WriteOnDisk
	}
	return WriteOutOfReach
}

// FinalBackupOutdated reports whether the status shows that the guest may have run since its final backup.
func FinalBackupOutdated(c *v1alpha1.ComputeContract) bool {
	switch data := Data(c); {
	case data.FinalBackup == "" || data.Finished:
		return false
	case data.FenceID == FenceOfStop:
		return StopBackup(c) == ""
	}
	return Stopped(c) && !Suspended(c) && !stopPublished(c) // A start ends the fence, and a fenced guest cannot power itself off.
}

// StopBackup returns the ID of the backup that has the last write of a guest which the user has stopped, or "".
// The requester removes the outcome of a stop before it lets the guest start.
func StopBackup(c *v1alpha1.ComputeContract) string {
	backup := Data(c).StopBackup
	switch {
	case backup == nil || attemptOf(c).StopOutcome != v1alpha1.StopBackedUp:
		return ""
	case c.Spec.PowerState != v1alpha1.PowerStopped || !Stopped(c) && !Ended(c):
		return ""
	case !DeclaresData(c) || backup.Settings != BackupSettings(c):
		return ""
	}
	return backup.ID
}

// StoppedUnchecked reports whether the host was asked to stop the guest, and either the user has skipped the backup or its outcome is unknown.
func StoppedUnchecked(c *v1alpha1.ComputeContract) bool {
	return stopPublished(c) && attemptOf(c).StopOutcome == ""
}

// BackupSettings returns a digest of the settings that determine which files a backup has, and where it is stored.
func BackupSettings(c *v1alpha1.ComputeContract) string {
	return digest(c.Spec.Data.Paths, c.Spec.Data.Exclude, c.Spec.Backup.Repository, c.Spec.Backup.SecretRef)
}

// AwaitsStopBackup reports whether a request to stop the guest waits for a backup. A stop keeps the disk, so it
// does not wait for a guest that fails its probes.
func AwaitsStopBackup(c *v1alpha1.ComputeContract) bool {
	switch {
	case c.Spec.PowerState != v1alpha1.PowerStopped || Role(c) != v1alpha1.DataActive:
		return false
	case !Held(c) || !HasGuest(c) || stopPublished(c):
		return false
	case Stopped(c) && LastWriteOf(c) != WriteOnDisk, Unreachable(c) && !StartedForBackup(c):
		return false
	}
	return !SkipsStopBackup(c) && Data(c).StopGeneration != c.Generation
}

// SkipsStopBackup reports whether the user has skipped the backup of the stop that the spec requests.
func SkipsStopBackup(c *v1alpha1.ComputeContract) bool {
	return c.Annotations[v1alpha1.AnnotationSkipStopBackup] == strconv.FormatInt(c.Generation, 10)
}

// AwaitsFinalBackup reports whether the release of a guest waits for the backup controller. A restored
// store can lack the guest's claim, so only a Standby counts as unused.
func AwaitsFinalBackup(c *v1alpha1.ComputeContract) bool {
	switch {
	case c.Spec.Data == nil || !ReleaseRequested(c) || !MayHaveRun(c) || Ended(c):
		return false
	case c.Spec.DataRole == v1alpha1.DataStandby && !OwnsData(c):
		return false
	}
	return !Data(c).Finished && !model.Enabled(c.Annotations[v1alpha1.AnnotationSkipFinalBackup])
}

// ReleaseIsUrgent reports whether a failover or the deletion of a workspace waits for the release of a guest.
func ReleaseIsUrgent(c *v1alpha1.ComputeContract) bool {
	return Condition(c, v1alpha1.ConditionFailureConfirmed, metav1.ConditionTrue) != nil || model.Enabled(c.Annotations[v1alpha1.AnnotationReleasing])
}

// RequiresFinalBackup reports whether only the user can let a guest end without its final backup.
func RequiresFinalBackup(c *v1alpha1.ComputeContract) bool {
	return !KeepsDisk(c) && !ReleaseIsUrgent(c) && !Expendable(c)
}

// KeepsDisk reports whether the host has promised to keep the disk after the guest's end.
func KeepsDisk(c *v1alpha1.ComputeContract) bool { return ptr.Deref(c.Status.KeepSeconds, 0) > 0 }

// Discarded reports whether the next guest does not receive this guest's data: it is the old guest of a rollback,
// or the new guest of an aborted move.
func Discarded(c *v1alpha1.ComputeContract) bool {
	if Role(c) != v1alpha1.DataFenced {
		return false
	}
	return c.Spec.Backup.Aborted || c.Spec.Data.From != "" && Data(c).PendingFrom == c.Spec.Data.From
}

// Expendable reports whether a guest is Discarded, and either its disk is kept or the user has given up its writes.
func Expendable(c *v1alpha1.ComputeContract) bool {
	return Discarded(c) && (KeepsDisk(c) || c.Annotations[v1alpha1.AnnotationForceMove] != "")
}

// MovesWhileOff reports whether a guest that is off can move without a start by the user.
func MovesWhileOff(c *v1alpha1.ComputeContract) bool {
	return StopBackup(c) != "" || PoweredOff(c) && c.Spec.PowerState != v1alpha1.PowerStopped
}

// DueBackupStart returns the value of backupStart.request if the guest must be started for its last backup now, and
// otherwise "". A new restartToken or a new request for a backup permits another start.
func DueBackupStart(c *v1alpha1.ComputeContract) string {
	purpose := purposeOfStart(c)
	if purpose == "" || StartedForBackup(c) {
		return ""
	}
	request := purpose + "-" + digest(c.Spec.RestartToken, c.Annotations[v1alpha1.AnnotationBackup])
	if last := attemptOf(c).BackupStart; last != nil && last.Request == request {
		return ""
	}
	return request
}

// purposeOfStart names the operation that needs the last write of a guest which is off, or returns "".
func purposeOfStart(c *v1alpha1.ComputeContract) string {
	if !DeclaresData(c) || !HasGuest(c) || !OwnsData(c) || Expendable(c) {
		return ""
	}
	releases := AwaitsFinalBackup(c) && !ReleaseIsUrgent(c)
	switch write := LastWriteOf(c); {
	case write == WriteOutOfReach && releases && !Suspended(c) && PendingBackup(c) != "", write == WriteOnDisk && releases:
		return "release"
	case write != WriteOnDisk || ReleaseRequested(c) || Discarded(c):
		return ""
	case AwaitsStopBackup(c):
		return "stop"
	case c.Spec.DataRole == v1alpha1.DataFenced && (MovesWhileOff(c) || c.Spec.Backup.Predecessor != ""): // The new guest of a failed move has a predecessor.
		return "move"
	}
	return ""
}

// PendingBackup returns the value of AnnotationBackup, or "" if the backup controller has answered that value.
func PendingBackup(c *v1alpha1.ComputeContract) string {
	if token := printable.Prefix(c.Annotations[v1alpha1.AnnotationBackup], v1alpha1.MaxBackupTokenBytes); token != Data(c).ObservedBackup {
		return token
	}
	return ""
}

// StartedForBackup reports whether the host is asked to run the guest only for its last backup.
func StartedForBackup(c *v1alpha1.ComputeContract) bool {
	return attemptOf(c).BackupStart != nil && !stopPublished(c)
}

// StartsForBackup is like StartedForBackup, but is also true just before the requester has decided so.
func StartsForBackup(c *v1alpha1.ComputeContract) bool {
	return StartedForBackup(c) || DueBackupStart(c) != ""
}

func stopPublished(c *v1alpha1.ComputeContract) bool {
	return ptr.Deref(attemptOf(c).Power, v1alpha1.AwardPower{}).PowerState == v1alpha1.PowerStopped
}

func attemptOf(c *v1alpha1.ComputeContract) v1alpha1.ContractAttempt {
	return ptr.Deref(c.Status.Attempt, v1alpha1.ContractAttempt{})
}

// digest returns a short hash of API values.
func digest(values ...any) string {
	text, _ := json.Marshal(values) //nolint:errchkjson // API types can be encoded
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}
