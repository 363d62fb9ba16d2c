package lifecycle

import (
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A guest can move while it is off. If the user has stopped it after a backup, it stays off, and the new guest runs only until
// it works. If it has powered itself off, the requester starts it for its final backup.

// movePower tells what the power state of the old guest means for a move.
type movePower int

const (
	powerOn      movePower = iota
	powerOff               // The guest moves while it is off.
	powerChanges           // The move waits for a stop or a start that is under way.
	powerBlocks            // The move waits until the user or the host starts the guest.
)

func (s step) wantsStop() bool {
	return s.Deployment.contract(s.name).PowerState == v1alpha1.PowerStopped
}

func (s step) powerForMove(old *v1alpha1.ComputeContract) movePower {
	fenced, stopped := compute.Role(old) == v1alpha1.DataFenced, old.Spec.PowerState == v1alpha1.PowerStopped
	switch {
	case !s.stopped(old):
		return powerOn
	case s.wantsStop() && compute.StopBackup(old) != "":
		return powerOff
	case compute.Suspended(old), fenced && s.wantsStop():
		return powerBlocks
	case s.wantsStop() && stopped && compute.Stopped(old) && !compute.StartsForBackup(old):
		return powerBlocks
	case s.wantsStop() || stopped || !compute.PoweredOff(old):
		return powerChanges
	case fenced && compute.LastWriteOf(old) != compute.WriteBackedUp && !compute.StartsForBackup(old):
		return powerBlocks // The guest was started once, and its backup has failed.
	}
	return powerOff
}

// runsUntilItWorks reports whether the new guest of a move runs although the contract is stopped.
func (s step) runsUntilItWorks(r *result, cc *v1alpha1.ComputeContract) bool {
	if cc == r.current {
		return r.data.Previous != nil && r.data.Previous.Stopped && promotedFailure(cc) == ""
	}
	return s.moves() && (compute.Role(cc) == v1alpha1.DataStandby || compute.Data(s.current).FenceID == compute.FenceOfStop)
}
