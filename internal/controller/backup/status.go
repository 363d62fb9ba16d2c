package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// maxConflicts limits the attempts of one status write.
	maxConflicts = 8
	// progressInterval is the minimum time between two reports of progress. Nobody waits for a scheduled
	// backup, which therefore uses routineProgressInterval.
	progressInterval, routineProgressInterval = time.Second, 10 * time.Second
	// progressTimeout limits how long a slow API server can delay a transfer.
	progressTimeout = 2 * time.Second
)

// ownConditions are the conditions that this controller writes. Unlike status.message, conditions are
// not published, so their messages can name locations, backups and files.
var ownConditions = []string{v1alpha1.ConditionBackedUp, v1alpha1.ConditionRestored, v1alpha1.ConditionPortsReturned, fault.ConditionBackupsMaintained}

// normalReasons are the reasons that need no action. All others produce Warning Events.
var normalReasons = []string{
	v1alpha1.ReasonBackedUp, v1alpha1.ReasonRestored, v1alpha1.ReasonNothingToRestore, v1alpha1.ReasonNoBackupYet,
	v1alpha1.ReasonRestoring, v1alpha1.ReasonStandby, v1alpha1.ReasonFenced, v1alpha1.ReasonStopped, v1alpha1.ConditionPortsReturned,
}

// lastingReasons are the reasons that Overdue does not replace, because no retry can resolve them.
var lastingReasons = []string{
	v1alpha1.ReasonSuperseded, v1alpha1.ReasonRepositoryMissing, v1alpha1.ReasonWrongPassword, v1alpha1.ReasonAgentTooOld,
	fault.ReasonRepositoryUnreadable,
}

// withStatus returns a copy of c in which this controller's part of the status comes from source.
func withStatus(c, source *v1alpha1.ComputeContract) *v1alpha1.ComputeContract {
	next := c.DeepCopy()
	next.Status.Data = source.Status.Data.DeepCopy()
	for _, kind := range ownConditions {
		want, has := meta.FindStatusCondition(source.Status.Conditions, kind), meta.FindStatusCondition(next.Status.Conditions, kind)
		switch {
		case want == nil:
			meta.RemoveStatusCondition(&next.Status.Conditions, kind)
		case has == nil:
			next.Status.Conditions = append(next.Status.Conditions, *want)
		default:
			*has = *want
		}
	}
	return next
}

// save stores this controller's part of the status. The requester writes the rest of the status, so
// save retries a conflict unless another writer has changed status.data.
func (p *pass) save(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		next := withStatus(p.stored, p.c)
		if equality.Semantic.DeepEqual(next.Status, p.stored.Status) {
			return nil
		}
		written, err := p.API.UpdateStatus(ctx, next)
		if err == nil {
			p.recordEvents(ctx, written)
			p.stored = written
			return nil
		}
		if !apierrors.IsConflict(err) || attempt == maxConflicts {
			return err
		}
		latest, readErr := p.API.Contract(ctx, p.key)
		if readErr != nil {
			return readErr
		}
		was, is := compute.Data(p.stored), compute.Data(latest)
		was.Progress, is.Progress = nil, nil // A report of progress can succeed after its timeout.
		if latest.UID != p.stored.UID || !equality.Semantic.DeepEqual(was, is) {
			return err
		}
		p.stored = latest
	}
}

// confirm stores the status, and then checks that the instruction still applies. A task calls it
// before a step that affects another guest or that a crash must not hide.
func (p *pass) confirm(ctx context.Context) error {
	if err := p.save(ctx); apierrors.IsConflict(err) {
		return errInterrupted
	} else if err != nil {
		return err
	}
	latest, err := p.API.Contract(ctx, p.key)
	if framework.IsGone(err) || err == nil && instructionOf(latest) != instructionOf(p.c) {
		return errInterrupted
	}
	return err
}

func (p *pass) recordEvents(ctx context.Context, written *v1alpha1.ComputeContract) {
	for _, kind := range ownConditions {
		c := meta.FindStatusCondition(written.Status.Conditions, kind)
		if c == nil || c.Reason == compute.Reason(p.stored, kind) {
			continue
		}
		klog.FromContext(ctx).V(1).Info("Condition changed", "type", kind, "reason", c.Reason, "message", c.Message)
		severity := corev1.EventTypeWarning
		if slices.Contains(normalReasons, c.Reason) {
			severity = corev1.EventTypeNormal
		}
		if recorder := framework.RecorderFor(p.key.Workspace, p.Recorder); recorder != nil {
			recorder.Eventf(written, nil, severity, c.Reason, "Reconcile", "%s", c.Message)
		}
	}
}

func (p *pass) set(kind string, status metav1.ConditionStatus, reason, message string) {
	p.data() // A condition never exists without status.data, which shows that there is something to forget.
	if c := meta.FindStatusCondition(p.c.Status.Conditions, kind); c != nil && c.Status == status && c.Reason == reason && c.Message == printable.Message(message) {
		return
	}
	meta.SetStatusCondition(&p.c.Status.Conditions, metav1.Condition{
		Type: kind, Status: status, Reason: reason, Message: printable.Message(message),
		ObservedGeneration: p.c.Generation, LastTransitionTime: metav1.NewTime(p.Clock.Now()).Rfc3339Copy(),
	})
}

// reportFailure sets the condition that belongs to the failed task.
func (p *pass) reportFailure(err error) {
	if p.task == taskForget {
		return
	}
	if p.task == taskCheckStorage || p.task == taskRestore {
		why := explain(p.c, err, v1alpha1.ReasonRestoreFailed)
		p.set(v1alpha1.ConditionRestored, metav1.ConditionFalse, why.reason, why.message)
		return
	}
	why := explain(p.c, err, v1alpha1.ReasonBackupFailed)
	reason, message := why.reason, why.message
	switch {
	case isUnreachable(err) && (p.task == taskInspect || p.data().FinalBackup != ""):
		return // No backup is due, and the requester reports the guest's health.
	case p.task == taskInspect && reason == v1alpha1.ReasonStorageUnavailable && stopping(p.c) && p.newFrom() == "":
		return // No backup follows that of the stop, so none would clear the failure.
	case isOff(p.c, err) && compute.DataFailure(p.c.Status.Conditions, v1alpha1.ConditionBackedUp) != nil && p.c.Status.Attempt.BackupStart != nil:
		return // The condition says why the backup has failed while the guest ran for it.
	case isOff(p.c, err) && p.task == taskFinish:
		reason, message = v1alpha1.ReasonStopped, "the guest is off, and "+p.notBackedUp()
	case errors.Is(err, errStopped) && p.task == taskFence:
		message = "the move waits for a final backup, but " + message
	case overdue(p.c, p.Clock.Now()) && !slices.Contains(lastingReasons, reason):
		reason, message = v1alpha1.ReasonOverdue, p.notBackedUp()+": "+message
	}
	p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, reason, message)
}

// isOff reports whether a task has failed because the guest is off, or because its time for a last backup is over.
func isOff(c *v1alpha1.ComputeContract, err error) bool {
	shutsDown := c.Status.Attempt.BackupStart != nil && !compute.StartedForBackup(c)
	return errors.Is(err, errStopped) || isUnreachable(err) && (compute.Stopped(c) || shutsDown)
}

// reportAge updates BackedUp for a guest whose backup is due but has not been taken.
func (p *pass) reportAge() {
	now := p.Clock.Now()
	if !compute.DeclaresData(p.c) || !compute.HasGuest(p.c) || compute.ReleaseRequested(p.c) || slices.Contains(lastingReasons, compute.Reason(p.c, v1alpha1.ConditionBackedUp)) {
		return
	}
	switch reason := compute.Reason(p.c, v1alpha1.ConditionBackedUp); {
	case compute.StopBackup(p.c) != "":
	case stoppedByOwner(p.c) && p.c.Status.Attempt.StopOutcome == v1alpha1.StopNotBackedUp && compute.OwnsData(p.c):
		if reason == v1alpha1.ReasonBackedUp { // Any other reason explains the outcome.
			p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonBackupFailed, "the guest was stopped without a backup, so "+p.notBackedUp()+"; start the guest")
		}
	case stoppedByOwner(p.c):
		if p.c.Spec.DataRole == v1alpha1.DataActive && compute.OwnsData(p.c) && untilBackup(p.c, p.memory, now) == 0 {
			p.set(v1alpha1.ConditionBackedUp, metav1.ConditionUnknown, v1alpha1.ReasonStopped, p.notBackedUp()+" until the guest starts")
		}
	case !overdue(p.c, now) || reason == v1alpha1.ReasonOverdue:
	case compute.Stopped(p.c):
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonOverdue, p.notBackedUp()+": the host has suspended the guest; ask the host to resume it")
	case offline(p.c) != nil:
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonOverdue, p.notBackedUp()+": "+errUnreachable.message)
	case p.memory.failures > 0:
		cause := cmp.Or(meta.FindStatusCondition(p.c.Status.Conditions, v1alpha1.ConditionBackedUp), &metav1.Condition{})
		if cause.Status != metav1.ConditionFalse {
			cause = &metav1.Condition{Message: errUnreachable.message}
		}
		p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonOverdue, p.notBackedUp()+": "+cause.Message)
	}
}

// notBackedUp describes the data that the repository lacks.
func (p *pass) notBackedUp() string {
	if last := compute.LastIntactBackup(p.c); !last.IsZero() {
		return "changes since " + timeText(last) + " are not backed up"
	}
	return "the guest's data is not backed up"
}

// refuseRequests answers the annotations that ask for a backup which this guest cannot take.
func (p *pass) refuseRequests() {
	if !compute.DeclaresData(p.c) {
		return
	}
	switch {
	case compute.AwaitsFinalBackup(p.c): // The request lets the requester start a guest that is off.
	case compute.Ended(p.c) || compute.ReleaseRequested(p.c):
		p.answer("", "the guest is being released, or has ended")
	case p.c.Spec.DataRole != v1alpha1.DataActive:
		p.answer("", "the guest is "+string(p.c.Spec.DataRole)+"; wait for the move to end, or run "+command(p.c, "move", "--abort"))
	case !compute.HasGuest(p.c) || !compute.OwnsData(p.c) && !p.memory.configured:
		p.answer("", "the guest does not have its data yet; see the condition Restored")
	case offline(p.c) != nil:
		p.answer("", offline(p.c).Error())
	}
}

// answer records the outcome of one request in an annotation, if there is such a request.
func (p *pass) answer(id, failure string) {
	token := claimToken(p.c)
	if token != "" {
		p.data().ObservedClaim = token
	} else if token = compute.PendingBackup(p.c); token != "" {
		p.data().ObservedBackup = token
	} else {
		return
	}
	p.data().LastRequest = &v1alpha1.BackupRequestResult{Token: token, BackupID: id, Error: printable.Message(failure)}
}

// progress returns a function that reports the progress of a transfer in the status. A transfer that
// ends within one interval causes no write.
func (p *pass) progress(ctx context.Context, operation v1alpha1.DataOperation) func(bytes, total int64) {
	interval := progressInterval
	if p.task == taskScheduledBackup {
		interval = routineProgressInterval
	}
	var mu sync.Mutex // guards last and the pass, because a transfer can report from several goroutines
	last := p.Clock.Now()
	return func(bytes, total int64) {
		mu.Lock()
		defer mu.Unlock()
		now := p.Clock.Now()
		if remaining(last, interval, now) > 0 {
			return
		}
		p.data().Progress = &v1alpha1.DataProgress{Operation: operation, Bytes: bytes, TotalBytes: total}
		if overdue(p.c, now) && now.Sub(p.began) >= p.c.Spec.Data.Every() && compute.Reason(p.c, v1alpha1.ConditionBackedUp) != v1alpha1.ReasonOverdue {
			p.set(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonOverdue, p.notBackedUp()+": the backup takes longer than its interval; raise data.everySeconds")
		}
		ctx, cancel := context.WithTimeout(ctx, progressTimeout)
		defer cancel()
		if err := p.save(ctx); err != nil {
			klog.FromContext(ctx).V(2).Info("Failed to report progress", "err", err)
		}
		last = p.Clock.Now()
	}
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }
