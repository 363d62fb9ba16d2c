package lifecycle

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file computes the conditions BackedUp, Restored and Moving.

// lossRetention is how long BackedUp reports the failed final backup of a removed contract. No host
// keeps a disk for longer.
const lossRetention = 30 * 24 * time.Hour

// dataReasons lists the reasons that a deployment copies from BackedUp and Restored. A value is true
// if the problem persists until a user acts.
var dataReasons = map[string]bool{
	v1alpha1.ReasonRepositoryMissing: true, v1alpha1.ReasonRepositoryDamaged: true, v1alpha1.ReasonRepositoryFull: true,
	v1alpha1.ReasonWrongPassword: true, v1alpha1.ReasonNoSpace: true, v1alpha1.ReasonSuperseded: true, fault.ReasonRepositoryUnreadable: true,
	v1alpha1.ReasonAgentTooOld: true, v1alpha1.ReasonBackupNotFound: true, v1alpha1.ReasonUnknownGuest: true, v1alpha1.ReasonPrepareFailed: true, v1alpha1.ReasonLinkOutsidePaths: true,
	v1alpha1.ReasonStorageUnavailable: false, v1alpha1.ReasonInconsistent: true, v1alpha1.ReasonFinalBackupFailed: false,
	v1alpha1.ReasonSecretMissing: false, v1alpha1.ReasonPathMissing: false, v1alpha1.ReasonHookFailed: false, v1alpha1.ReasonOverdue: false,
	v1alpha1.ReasonBackupFailed: false, v1alpha1.ReasonRestoreFailed: false, v1alpha1.ReasonNoBackupYet: false,
	v1alpha1.ReasonRestoring: false, v1alpha1.ReasonStandby: false, v1alpha1.ReasonFenced: false,
	v1alpha1.ReasonBackedUp: false, v1alpha1.ReasonRestored: false, v1alpha1.ReasonNothingToRestore: false,
	v1alpha1.ReasonPredecessorLost: false, v1alpha1.ReasonPathNotDeclared: false, v1alpha1.ReasonStopped: false, fault.ReasonBackupUnreadable: true,
}

// dataProblem describes what keeps a guest from making progress, in the form ": reason". It returns
// "" if the given condition reports no problem.
func dataProblem(cc *v1alpha1.ComputeContract, kind string) string {
	switch c := meta.FindStatusCondition(cc.Status.Conditions, kind); {
	case compute.Unreachable(cc):
		return ": the guest does not answer SSH"
	case compute.StoppedOrStopping(cc):
		return ": the guest is stopped"
	case c != nil && c.Status != metav1.ConditionTrue && c.Message != "":
		return ": " + c.Message
	}
	return ""
}

// dataCondition returns a copy of a ComputeContract's BackedUp or Restored condition, or nil. The
// fallback replaces a reason that this version does not know.
func dataCondition(cc *v1alpha1.ComputeContract, kind, fallback string) *metav1.Condition {
	found := meta.FindStatusCondition(cc.Status.Conditions, kind)
	if found == nil {
		return nil
	}
	c := *found
	if _, known := dataReasons[c.Reason]; !known && c.Status == metav1.ConditionTrue {
		c.Reason = kind
	} else if !known {
		c.Reason = fallback
	}
	return &c
}

// restoring returns the guest that the condition Restored describes. During a move, that is the new guest.
func (r result) restoring() *v1alpha1.ComputeContract {
	if r.move != nil && staysWithData(r.replacement) {
		return r.replacement
	}
	return r.current
}

// restored returns the contract's part of the condition Restored, or nil.
func (r result) restored() *metav1.Condition {
	cc := r.restoring()
	if !staysWithData(cc) {
		return nil
	}
	c := dataCondition(cc, v1alpha1.ConditionRestored, v1alpha1.ReasonRestoreFailed)
	if compute.AwaitsRestore(cc) && (c == nil || c.Status == metav1.ConditionTrue) {
		return &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonRestoring, Message: "the guest waits for its data"}
	}
	return c
}

// dataOwner returns the ComputeContract whose guest is backed up, or nil. During a move, the new guest
// owns the data after its claim.
func (r result) dataOwner() *v1alpha1.ComputeContract {
	if next := r.replacement; compute.Role(next) == v1alpha1.DataActive && compute.Data(next).Generation > compute.Data(r.current).Generation && !Finished(next) {
		return next
	}
	return r.current
}

// backedUp returns the contract's part of the condition BackedUp, or nil.
func (o *Observed) backedUp(r result) *metav1.Condition {
	d, cc := o.Deployment, r.dataOwner()
	var reported *metav1.Condition
	if compute.Role(cc) != "" {
		reported = dataCondition(cc, v1alpha1.ConditionBackedUp, v1alpha1.ReasonBackupFailed)
	}
	loss := r.data.FinalBackupFailure
	if d.contract(r.name) == nil && r.entry == nil && o.Now.Sub(newest(r.data.Backups).Time.Time) > lossRetention {
		loss = ""
	}
	needsBackups := cc != nil || r.withheld
	switch {
	case needsBackups && d.lacksBackups(r.name) && !o.observer():
		return &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonBackupsMissing, Message: messageNoBackups}
	case loss != "" && (reported == nil || compute.AwaitsRestore(cc)):
		return &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonFinalBackupFailed, Message: loss}
	case loss != "" && reported.Status == metav1.ConditionTrue:
		reported.Message = "for an earlier guest: " + loss
	case reported != nil || cc == nil:
	case d.backupsWithheld(r.name) && compute.Role(cc) == "" && d.contract(r.name).Data != nil:
		return &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonRecordChanged, Message: messageBackupsWithheld}
	case compute.Role(cc) != "" || d.agreedData(r.name) != nil:
		return &metav1.Condition{Status: metav1.ConditionUnknown, Reason: v1alpha1.ReasonNoBackupYet}
	}
	return reported
}

// moving returns the contract's part of the condition Moving, or nil.
func (r result) moving() *metav1.Condition {
	move := r.move
	if move == nil && r.releasesOldGuest() {
		move = moveAt(v1alpha1.ReasonReleasingOldGuest, "the new guest has taken over, and the old guest is being released")
	}
	if move == nil {
		return nil
	}
	c := condition(v1alpha1.ConditionMoving, move.proceeds, move.reason, move.message, 0, time.Time{})
	return &c
}

// releasesOldGuest reports whether a move has completed, and its old guest has not ended yet.
func (r result) releasesOldGuest() bool {
	exchanged := compute.Role(r.current) == v1alpha1.DataActive && compute.Role(r.replacement) == v1alpha1.DataFenced
	return exchanged && !Finished(r.replacement) && r.current.Annotations[v1alpha1.AnnotationAbortedMove] == ""
}

// setDataConditions sets BackedUp, Restored and Moving. Each condition describes the contracts with
// the worst status, and is absent if it applies to no contract.
func (o *Observed) setDataConditions(out *[]metav1.Condition, results []result, data []v1alpha1.ContractDataStatus) {
	all := slices.Clone(results)
	for _, e := range data {
		if !slices.ContainsFunc(results, func(r result) bool { return r.name == e.Contract }) {
			all = append(all, result{name: e.Contract, data: e})
		}
	}
	for _, part := range []struct {
		kind string
		of   func(result) *metav1.Condition
	}{{v1alpha1.ConditionBackedUp, o.backedUp}, {v1alpha1.ConditionRestored, result.restored}, {v1alpha1.ConditionMoving, result.moving}} {
		if c := worst(all, part.of); c != nil {
			next := condition(part.kind, false, c.Reason, c.Message, o.Deployment.Generation, o.Now)
			next.Status = c.Status
			meta.SetStatusCondition(out, next)
		} else {
			meta.RemoveStatusCondition(out, part.kind)
		}
	}
}

// worst combines the conditions of the contracts that have the worst status. It returns nil if no
// contract has the condition.
func worst(results []result, of func(result) *metav1.Condition) *metav1.Condition {
	for _, status := range []metav1.ConditionStatus{metav1.ConditionFalse, metav1.ConditionUnknown, metav1.ConditionTrue} {
		affected := func(r result) bool { c := of(r); return c != nil && c.Status == status }
		if first := slices.IndexFunc(results, affected); first >= 0 {
			names := explained(results, affected, func(r result) string { return of(r).Message })
			return &metav1.Condition{Status: status, Reason: of(results[first]).Reason, Message: joinNames(names)}
		}
	}
	return nil
}

// dataUnavailable returns why a contract's guest does not serve its data, or nil. A failed backup
// does not keep a guest from serving.
func (r result) dataUnavailable() *metav1.Condition {
	role := compute.Role(r.current)
	switch {
	case role == "" || compute.Departing(r.current):
		return nil
	case compute.AwaitsRestore(r.current):
		c := result{current: r.current}.restored()
		c.Status = metav1.ConditionFalse
		return c
	case role == v1alpha1.DataActive && !compute.MayBeFenced(r.current):
		return nil
	case r.move != nil && !r.move.proceeds:
		return &metav1.Condition{Status: metav1.ConditionFalse, Reason: r.move.reason, Message: r.move.message}
	case r.move != nil:
		return &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ConditionMoving, Message: r.move.message}
	}
	return &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonFenced, Message: "the guest is fenced" + dataProblem(r.current, v1alpha1.ConditionBackedUp)}
}

// dataHealth returns the health of a running contract's data. The verdict is empty if the data needs
// no attention.
func (o *Observed) dataHealth(r result) model.Health {
	restored, unavailable := r.restored(), r.dataUnavailable()
	switch d := o.Deployment; {
	case r.current == nil:
	case d.lacksBackups(r.name):
		return model.Stalled(v1alpha1.ReasonBackupsMissing, messageNoBackups)
	case r.move != nil && !r.move.proceeds:
		return model.Stalled(r.move.reason, r.move.message)
	case restored != nil && dataReasons[restored.Reason] && (step{Observed: o, name: r.name}).restoreFailure(r.restoring()) != nil:
		return model.Stalled(restored.Reason, restored.Message)
	case r.move != nil:
		return model.Reconciling(v1alpha1.ConditionMoving, r.move.message)
	case d.backupsWithheld(r.name):
		return model.Stalled(v1alpha1.ReasonRecordChanged, messageBackupsWithheld)
	case unavailable != nil && r.current.Status.Receipt != nil && !r.stale:
		return model.Reconciling(unavailable.Reason, unavailable.Message)
	}
	return model.Health{}
}
