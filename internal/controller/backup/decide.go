package backup

import (
	"errors"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// fenceCheckInterval is how often the controller checks that a Fenced guest has not restarted.
	fenceCheckInterval = time.Minute
	// maxUrgentDelay limits the backoff while a guest or a release waits, and maxRoutineDelay limits it
	// for scheduled backups.
	maxUrgentDelay, maxRoutineDelay = 30 * time.Second, 5 * time.Minute
	// flawedRetryDelay is the time until an inconsistent or incomplete scheduled backup is repeated.
	flawedRetryDelay = time.Minute
	// outdatedDelay is the time from a change of the Secret or the manifest until a backup. An update usually ends in it.
	outdatedDelay = 15 * time.Second
	// minMaintenanceInterval limits how often a failed check or prune is repeated.
	minMaintenanceInterval = time.Hour
)

// A task is the work of one reconcile.
type task int

const (
	taskNone task = iota
	// taskForget removes the status of a contract that no longer has data.
	taskForget
	// taskCheckStorage finds the data for a guest that has not been rented yet.
	taskCheckStorage
	taskRestore
	// taskInspect reads the repository of an Active guest, and lifts a fence that the guest must not have.
	taskInspect
	taskScheduledBackup
	taskRequestedBackup
	taskBackupBeforeStop
	// taskContinueStopped ends the move of a guest that stays off.
	taskContinueStopped
	taskComparePorts
	taskMaintain
	taskFence
	taskReadBack
	taskFinish
)

// memory is what the controller remembers about a contract. A restart loses it, which causes at most
// an early retry, another read of the repository, or a final backup that waits longer or requires its Secret.
type memory struct {
	// architecture is that of the guest, once it has been asked.
	architecture string
	inputs       inputs
	// status is status.data as of the last reconcile. A difference shows that another writer has changed
	// the status, or that the store was restored.
	status v1alpha1.GuestDataStatus
	// inspected is true if a task has succeeded since the inputs or the status changed.
	inspected bool
	// configured is true if the guest has reported user data that the status does not show.
	configured bool
	// lastAccess is the last access that opened the contract's repository.
	lastAccess access

	failures int
	// failedAt is the time of the last failure, and delay is the backoff after it.
	failedAt time.Time
	delay    time.Duration
	// failedImageSearches counts the attempts of a restore that could not read the pins in a newer backup.
	failedImageSearches int

	backedUpAt, fenceCheckedAt, maintainedAt, portsComparedAt time.Time
	// outdatedAt is when the newest backup's Secret or manifest became outdated, or zero.
	outdatedAt time.Time
	// retryOwed is true from a scheduled backup that is flawed until the next backup.
	retryOwed bool
	// maintenanceOwed is true from the first backup of a day until a check and a prune have succeeded.
	maintenanceOwed bool
	// full is true from a backup that did not fit until the next snapshot.
	full bool
	// noSpace is true if the storage had no space for the last task other than maintenance.
	noSpace bool
	// overQuota is true if the workspace's limit has refused the last backup that did not fit. No backup expires early for that limit.
	overQuota bool
	// sizeBefore is the size of the repository before the first attempt of a move's or release's backup.
	sizeBefore int64
	// damage describes the damage that the last maintenance left in the repository.
	damage string
	// afterCheck is the message of a successful backup that has met damage. It is reported when a check has passed.
	afterCheck string
	// unmarked is true if only a query may have seen that damage, so that the repository has no record of it.
	unmarked bool
	// repairOwed is true from the discovery of damage until the next backup, which sends the lost data again.
	repairOwed bool

	// progressAt is when the backup of a release or a stop began or last stored data.
	progressAt time.Time
	// endedForStop is true from a backup that ends the programs for a stop until the guest has continued.
	endedForStop bool
	// restartedAt is when the guest announced a restart. It is zero once the guest has continued.
	restartedAt time.Time
}

// remaining returns the rest of a period, counting any sleep. If the clock was set back to before the
// period's start, the period has ended.
func remaining(since time.Time, period time.Duration, now time.Time) time.Duration {
	if since.IsZero() || since.After(now) {
		return 0
	}
	return max(period-awake.Elapsed(since, now), 0)
}

// decide returns the next task for a contract, and how long that task must wait. It does no I/O.
func decide(c *v1alpha1.ComputeContract, m *memory, now time.Time) (task, time.Duration) {
	t, wait := nextTask(c, m, now)
	if t == taskMaintain { // A prune is the remedy for a full repository, so it ignores the backoff.
		return t, wait
	}
	wait = max(wait, remaining(m.failedAt, m.delay, now))
	if until, due := untilComparison(c, m, now); t == taskScheduledBackup && due && until < wait {
		return taskComparePorts, until
	}
	return t, wait
}

func nextTask(c *v1alpha1.ComputeContract, m *memory, now time.Time) (task, time.Duration) {
	data := compute.Data(c)
	switch {
	case compute.Ended(c) || data.Finished:
	case !compute.DeclaresData(c):
		if c.Status.Data != nil && !compute.ReleaseRequested(c) {
			return taskForget, 0
		}
	case compute.ReleaseRequested(c):
		if compute.HasGuest(c) {
			return taskFinish, 0
		}
	case !compute.HasGuest(c):
		if !compute.Adopted(c) && compute.Reason(c, v1alpha1.ConditionRestored) != v1alpha1.ReasonRestoring {
			return taskCheckStorage, 0
		}
	case !compute.OwnsData(c) && !m.configured:
		return taskOfNewGuest(c, m), 0
	case c.Spec.DataRole == v1alpha1.DataActive:
		return taskOfActiveGuest(c, m, now)
	case c.Spec.DataRole != v1alpha1.DataFenced:
		if !m.inspected {
			return taskInspect, 0
		}
	default:
		return taskOfFencedGuest(c, m, now)
	}
	return taskNone, 0
}

func taskOfFencedGuest(c *v1alpha1.ComputeContract, m *memory, now time.Time) (task, time.Duration) {
	data := compute.Data(c)
	switch givenUp := data.FinalBackupFailed && compute.Discarded(c); {
	case data.FinalBackup == "" && !givenUp:
		return taskFence, 0
	case c.Spec.Backup.Verify && !data.Verified:
		return taskReadBack, 0
	case offline(c) == nil:
		return taskFence, remaining(m.fenceCheckedAt, fenceCheckInterval, now)
	}
	return taskNone, 0
}

func taskOfNewGuest(c *v1alpha1.ComputeContract, m *memory) task {
	switch {
	case c.Status.Data == nil && c.Status.ObservedGeneration < c.Generation:
		// The contract gained its data after the request. The requester may be delivering the user data
		// until it has seen that change.
		return taskNone
	case c.Spec.DataRole == v1alpha1.DataActive, c.Spec.DataRole == v1alpha1.DataStandby && !m.inspected:
		return taskRestore
	}
	return taskNone
}

func taskOfActiveGuest(c *v1alpha1.ComputeContract, m *memory, now time.Time) (task, time.Duration) {
	online := offline(c) == nil
	stopWaits := compute.AwaitsStopBackup(c) && compute.Reason(c, v1alpha1.ConditionPowerApplied) == v1alpha1.ReasonBackingUp
	wait := max(untilBackup(c, m, now), userDataWait(c, now))
	switch {
	case compute.Data(c).FenceID == compute.FenceOfStop:
		return taskContinueStopped, 0
	case stopWaits && !compute.MayBeFenced(c) && claimToken(c) == "":
		return taskBackupBeforeStop, 0
	case online && (compute.PendingBackup(c) != "" || claimToken(c) != "" || requested(c) || compute.MayBeFenced(c)):
		return taskRequestedBackup, 0
	case m.maintenanceOwed && remaining(m.maintainedAt, minMaintenanceInterval, now) == 0:
		return taskMaintain, 0
	case !m.inspected && (wait > 0 || !online):
		return taskInspect, 0
	case online:
		return taskScheduledBackup, wait
	}
	return taskNone, 0
}

// completedReasons are the reasons of BackedUp that a completed backup can leave.
var completedReasons = []string{
	v1alpha1.ReasonBackedUp, v1alpha1.ReasonInconsistent, v1alpha1.ReasonPathMissing, v1alpha1.ReasonRepositoryDamaged, v1alpha1.ReasonLinkOutsidePaths,
}

// untilBackup returns the time until the next scheduled backup. After a failure, a backup is due.
func untilBackup(c *v1alpha1.ComputeContract, m *memory, now time.Time) time.Duration {
	last := compute.LastBackup(c)
	reason := compute.Reason(c, v1alpha1.ConditionBackedUp)
	stillUnreadable := reason == fault.ReasonBackupUnreadable && backupsUnreadable(c, now)
	completed := stillUnreadable || slices.Contains(completedReasons, reason)
	if last.IsZero() || m.repairOwed || !completed {
		return 0
	}
	if !m.backedUpAt.IsZero() { // This time is exact, and a change of the clock does not affect it.
		last = m.backedUpAt
	}
	switch {
	case userDataEndedSince(c, last, now):
		return 0
	case !m.outdatedAt.IsZero():
		return remaining(m.outdatedAt, outdatedDelay, now)
	case m.retryOwed:
		return remaining(last, min(c.Spec.Data.Every(), flawedRetryDelay), now)
	}
	return remaining(last, c.Spec.Data.Every(), now)
}

// userDataEndedSince reports whether the guest's last backup was taken while its user data ran.
func userDataEndedSince(c *v1alpha1.ComputeContract, backup, now time.Time) bool {
	configured := compute.Condition(c, v1alpha1.ConditionConfigured, metav1.ConditionTrue)
	if configured == nil || compute.Data(c).Backups[0].Kind == v1alpha1.BackupClaim {
		return false
	}
	return configured.LastTransitionTime.After(backup) && !configured.LastTransitionTime.After(now)
}

// backoff returns the delay after a number of consecutive failures of a task.
func backoff(t task, err error, failures int, every time.Duration) time.Duration {
	limit := maxUrgentDelay
	if t == taskScheduledBackup || t == taskInspect || errors.Is(err, errInconsistent) || errors.Is(err, errProvenance) {
		limit = min(every, maxRoutineDelay)
	}
	if t == taskScheduledBackup && errors.Is(err, storage.ErrNoSpace) {
		limit = min(every, minMaintenanceInterval) // Each attempt is pruned, so the next one sends all its data again.
	}
	return min(time.Second<<min(failures-1, 16), limit)
}
