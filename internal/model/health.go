package model

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/util/kstatus"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Package [kstatus] describes these conditions.
const (
	ConditionReconciling = kstatus.ConditionReconciling
	ConditionStalled     = kstatus.ConditionStalled
)

// ReasonRecordInvalid is the reason of Ready and Stalled while a deployment's record is invalid.
const ReasonRecordInvalid = "RecordInvalid"

// ReasonNotObserved means that the responsible controller has not processed an object yet.
const ReasonNotObserved = kstatus.ReasonNotObserved

// UserDataTimeout is how long an object stays Reconciling while its guest's user data is running.
// User data that runs longer is assumed to be a long-running service.
const UserDataTimeout = 10 * time.Minute

// MaxUnsavedMounts limits status.data.unsavedMounts.
const MaxUnsavedMounts = 10

// LossRetention is how long a lost guest is reported.
const LossRetention = 7 * 24 * time.Hour

// LossExpired reports whether a loss is no longer reported. One that names a backup lasts as long as that backup is kept.
func LossExpired(loss *v1alpha1.GuestLoss, now time.Time) bool {
	if loss.Backup != "" && loss.KeptUntil != nil {
		return !now.Before(loss.KeptUntil.Time)
	}
	return now.Sub(loss.At.Time) >= LossRetention
}

// Health is the verdict on an object.
type Health = kstatus.Health

// Reconciling returns the verdict for an object that is making progress.
func Reconciling(reason, message string) Health {
	return Health{Type: ConditionReconciling, Reason: reason, Message: message}
}

// Stalled returns the verdict for an object that needs a person's attention.
func Stalled(reason, message string) Health {
	return Health{Type: ConditionStalled, Reason: reason, Message: message}
}

// Unobserved returns the verdict for a spec that no controller has seen yet.
func Unobserved() Health { return kstatus.Unobserved() }

// VerdictOf returns the word that status.states has for a health.
func VerdictOf(h Health) v1alpha1.Verdict {
	switch h.Type {
	case ConditionReconciling:
		return v1alpha1.VerdictWaiting
	case ConditionStalled:
		return v1alpha1.VerdictFailed
	}
	return v1alpha1.VerdictReached
}

// HealthOfEntry returns the health that an entry of status.states describes.
func HealthOfEntry(g *v1alpha1.GuestStatus) Health {
	switch g.Verdict {
	case v1alpha1.VerdictWaiting:
		return Reconciling(g.Cause, g.Message)
	case v1alpha1.VerdictFailed:
		return Stalled(g.Cause, g.Message)
	}
	return Health{}
}

// HealthFromReady derives a verdict from the Ready condition. A False condition is Stalled if it has one of the given reasons.
func HealthFromReady(conditions []metav1.Condition, stalledReasons ...string) Health {
	ready := meta.FindStatusCondition(conditions, "Ready")
	if ready == nil {
		return Unobserved()
	}
	if ready.Status == metav1.ConditionTrue {
		return Health{}
	}
	for _, reason := range stalledReasons {
		if ready.Status == metav1.ConditionFalse && ready.Reason == reason {
			return Stalled(ready.Reason, ready.Message)
		}
	}
	return Reconciling(ready.Reason, ready.Message)
}

// Outcome returns the condition Complete or Failed of a job that has ended, or nil.
func Outcome(conditions []metav1.Condition) *metav1.Condition {
	for _, kind := range []string{v1alpha1.ConditionFailed, v1alpha1.ConditionComplete} {
		if meta.IsStatusConditionTrue(conditions, kind) {
			return meta.FindStatusCondition(conditions, kind)
		}
	}
	return nil
}

// HealthFromOutcome returns the verdict that a result of Outcome causes.
func HealthFromOutcome(outcome *metav1.Condition) Health {
	if outcome.Type == v1alpha1.ConditionFailed {
		return Stalled(outcome.Reason, outcome.Message)
	}
	return Health{}
}

// HealthOf reads the verdict from a deployment's status, in the same way as the health check that is shipped for Argo CD.
func HealthOf(object *metav1.ObjectMeta, status *v1alpha1.InfraStatus) Health {
	find := func(kind string) *metav1.Condition { return meta.FindStatusCondition(status.Conditions, kind) }
	stalled, reconciling, ready := find(ConditionStalled), find(ConditionReconciling), find(v1alpha1.ConditionReady)
	switch outcome := Outcome(status.Conditions); {
	case outcome != nil:
		return HealthFromOutcome(outcome)
	case object.DeletionTimestamp != nil:
		return Reconciling(v1alpha1.ReasonDeleting, "the object is being deleted")
	case stalled != nil && stalled.Status == metav1.ConditionTrue && stalled.ObservedGeneration == object.Generation:
		return Stalled(stalled.Reason, stalled.Message)
	case reconciling != nil && reconciling.Status == metav1.ConditionTrue:
		return Reconciling(reconciling.Reason, reconciling.Message)
	case status.ObservedGeneration != object.Generation:
		return Unobserved()
	case ready != nil && ready.Status != metav1.ConditionTrue:
		return Reconciling(ready.Reason, ready.Message)
	}
	return Health{}
}

// SetHealth updates the conditions to reflect a verdict. It modifies the slice's elements in place.
func SetHealth(conditions *[]metav1.Condition, v Health, generation int64, now time.Time) {
	kstatus.SetHealth(conditions, v, generation, now)
}
