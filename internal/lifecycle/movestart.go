package lifecycle

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file decides whether a contract requires a move, and whether that move may start.

// maxDenied is the API's limit for the entries of denyBidderDids.
const maxDenied = 64

// evacuates reports whether a guest with data must leave its host, which has announced the guest's end.
func (s step) evacuates(old *v1alpha1.ComputeContract) bool {
	movable := s.runnable() && s.hasData() && renews(s.Deployment.contract(s.name), v1alpha1.ContractPhaseFailed)
	return movable && compute.Notice(old) != nil
}

// mayRunOn reports whether a guest is on a host, or may still be placed there.
func mayRunOn(cc *v1alpha1.ComputeContract, host string) bool {
	return compute.Permits(&cc.Spec, host) && cmp.Or(cc.Status.Winner, host) == host
}

// exclude changes a spec so that it rejects the bids of a host. It returns false and changes nothing
// if that is impossible, for example because the spec names only that host.
func exclude(spec *v1alpha1.ComputeContractSpec, host string) bool {
	switch {
	case !compute.Permits(spec, host):
	case len(spec.BidderDIDs) > 1:
		spec.BidderDIDs = slices.DeleteFunc(slices.Clone(spec.BidderDIDs), func(did string) bool { return did == host })
	case len(spec.BidderDIDs) == 1 || host == "" || len(spec.DenyBidderDIDs) >= maxDenied:
		return false
	default:
		spec.DenyBidderDIDs = append(slices.Clone(spec.DenyBidderDIDs), host)
	}
	return true
}

// canLeave reports whether the contract permits another host than the old guest's.
func (s step) canLeave(old *v1alpha1.ComputeContract) bool {
	return exclude(contractSpec(s.Deployment, s.Deployment.contract(s.name)), old.Status.Winner)
}

// moveKey identifies the purpose of a move. It is the value of AnnotationAbortedMove.
func moveKey(requested string, data *v1alpha1.ContractData, evacuation bool) string {
	if data == nil {
		data = &v1alpha1.ContractData{}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %q %q %t", requested, data.Paths, data.RestoreKey(), evacuation))
	return hex.EncodeToString(sum[:16])
}

// aborted reports whether a user has aborted the move that the contract requires now. A later notice
// is a new reason to move, but a cancelled notice is not.
func (s step) aborted(old *v1alpha1.ComputeContract) bool {
	c := s.Deployment.contract(s.name)
	key, requested := old.Annotations[v1alpha1.AnnotationAbortedMove], fingerprint(contractSpec(s.Deployment, c))
	// An abort does not restore removed keys, which must not start the move again.
	otherReason := compute.Notice(old) != nil || s.needsRollback(old)
	if key != "" && !otherReason && updatedInPlace(s.Deployment, c, old) {
		return true
	}
	return key == moveKey(requested, c.Data, true) || key == moveKey(requested, c.Data, compute.Notice(old) != nil)
}

// sameData reports whether a ComputeContract has the agreed paths and the agreed value of from.
func (s step) sameData(cc *v1alpha1.ComputeContract) bool {
	data := s.Deployment.agreedData(s.name)
	if data == nil || compute.Role(cc) == "" {
		return false
	}
	return slices.Equal(cc.Spec.Data.Paths, data.Paths) && cc.Spec.Data.RestoreKey() == data.RestoreKey()
}

// wantsMove reports whether the contract still requires the move that is in progress.
func (s step) wantsMove(r *result) bool {
	old, next := r.current, r.replacement
	unwantedRollback := !r.replaced && s.needsRollback(old)
	evacuates := s.evacuates(old) && s.canLeave(old) && !unwantedRollback
	switch {
	case !r.replaced && !evacuates:
		return false
	case s.aborted(old) || !s.sameData(old):
		return false
	case next == nil:
		return true
	case evacuates && mayRunOn(next, old.Status.Winner):
		return false // The new guest was requested before the notice.
	}
	return s.sameData(next) && upToDate(s.Deployment, s.Deployment.contract(s.name), next)
}

// readyToMove reports whether a move may start. If a move is due but cannot start, it reports why.
func (s step) readyToMove(r *result) bool {
	old := r.current
	switch {
	case !r.replaced && !s.evacuates(old):
		if old.Annotations[v1alpha1.AnnotationAbortedMove] != "" && !s.Deployment.withheld(s.name) {
			delete(r.edit(old).Annotations, v1alpha1.AnnotationAbortedMove)
		}
	case compute.AwaitsRestore(old): // See replacesEmpty.
	case s.aborted(old):
		r.move = &moveReport{reason: v1alpha1.ReasonMoveAborted, message: "the move was aborted; revert or change the contract, or remove the annotation " + v1alpha1.AnnotationAbortedMove + " from " + old.Name + " to try again"}
	case !r.replaced && !s.canLeave(old):
		r.move = blockedMove("the host will end the guest, and the contract permits no other host; add one to bidderDids")
	case !r.replaced && s.needsRollback(old):
		r.move = blockedMove("the host will end the guest, and a new guest would start from data.from instead of the current data; remove data.from, or set replace to OnChange to apply it")
	case compute.Role(old) == "" && s.Deployment.agreedData(s.name) != nil && s.unapproved(old):
		r.move = blockedMove("the guest was requested for another recipient, so it receives no backup; stage and request the contract")
	case !s.Gate.Allowed:
		r.blocked, r.move = true, blockedMove(s.Gate.Message)
	case s.Deployment.withheld(s.name):
		r.withheld, r.move = true, blockedMove(s.Deployment.withheldMessage(s.name))
	case s.readyToRollBack(old):
		return true
	case s.hasDoubtfulData(old):
		r.move = s.blockedByFailedGuest()
	case s.powerForMove(old) == powerBlocks:
		r.move = s.blockedByStop(old)
	case s.powerForMove(old) == powerChanges:
		r.move = moveAt(v1alpha1.ReasonWaitingForHost, messagePowerChanges)
	case !s.sameData(old) || !compute.Claimed(old) || !unfenced(old):
		r.move = moveAt(v1alpha1.ReasonWaitingForHost, "waiting until the old guest can be backed up"+dataProblem(old, v1alpha1.ConditionBackedUp))
	default:
		return true
	}
	return false
}

// readyToRollBack reports whether a rollback is due and may start. It requires nothing of the old guest.
func (s step) readyToRollBack(old *v1alpha1.ComputeContract) bool {
	if !s.needsRollback(old) || s.wantsStop() {
		return false
	}
	return s.sameData(old) && compute.Role(old) == v1alpha1.DataActive && old.Annotations[v1alpha1.AnnotationAbortMove] == ""
}

// unfenced reports whether a guest is Active, and nothing remains of an earlier move's fence.
func unfenced(cc *v1alpha1.ComputeContract) bool {
	return compute.Role(cc) == v1alpha1.DataActive && !compute.MayBeFenced(cc) && cc.Annotations[v1alpha1.AnnotationAbortMove] == ""
}
