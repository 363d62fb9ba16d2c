package compute

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Data returns status.data. It returns the zero value if that field or the contract is nil.
func Data(c *v1alpha1.ComputeContract) v1alpha1.GuestDataStatus {
	if c == nil || c.Status.Data == nil {
		return v1alpha1.GuestDataStatus{}
	}
	return *c.Status.Data
}

// DeclaresData reports whether the contract has directories to back up. The contract may be nil.
func DeclaresData(c *v1alpha1.ComputeContract) bool {
	return c != nil && c.Spec.Data != nil && c.Spec.Backup != nil
}

// Role returns spec.dataRole, or "" unless the contract DeclaresData.
func Role(c *v1alpha1.ComputeContract) v1alpha1.DataRole {
	if !DeclaresData(c) {
		return ""
	}
	return c.Spec.DataRole
}

// Claimed reports whether the guest has claimed its backup repository.
func Claimed(c *v1alpha1.ComputeContract) bool { return Data(c).Generation > 0 }

// OwnsData reports whether the guest has data of its own. Nothing is restored into such a guest.
func OwnsData(c *v1alpha1.ComputeContract) bool { return Adopted(c) || Held(c) || Claimed(c) }

// AwaitsRestore reports whether the guest was created to receive a backup and has not run its user
// data. Such a guest has nothing to lose.
func AwaitsRestore(c *v1alpha1.ComputeContract) bool {
	createdWithData := Role(c) != "" && c.Annotations[v1alpha1.AnnotationCreatedWithData] == "true"
	return createdWithData && !Claimed(c) && !Configured(c)
}

// StartedEmpty reports whether a guest has received neither a backup nor an earlier disk.
func StartedEmpty(c *v1alpha1.ComputeContract) bool { return Data(c).Restored == v1alpha1.FromNone }

// MayReceiveUserData reports whether the state of a new guest's data allows its services to start.
func MayReceiveUserData(c *v1alpha1.ComputeContract) bool {
	if c.Spec.Data == nil || Adopted(c) {
		return true
	}
	return Claimed(c) && c.Spec.DataRole == v1alpha1.DataActive
}

// MayBeFenced reports whether the guest's processes may be stopped for a final backup. The role Fenced
// only requests that. This predicate is true from just before the fence until the guest has lifted it.
func MayBeFenced(c *v1alpha1.ComputeContract) bool { return Data(c).FenceID != "" }

// FenceRequested is the value of status.data.fenceID until the guest has confirmed a fence. It is stored
// before any process stops, so that a crash cannot hide a fence.
const FenceRequested = "requested"

// FenceOfStop is the value of status.data.fenceID for a guest that needs no fence, because it was stopped after a backup.
const FenceOfStop = "stopped"

// FenceConfirmed reports whether the guest has confirmed that its processes are stopped.
func FenceConfirmed(c *v1alpha1.ComputeContract) bool {
	return MayBeFenced(c) && Data(c).FenceID != FenceRequested
}

// Silent reports whether a guest that is not Active is confirmed not to serve. Such a guest has never
// run its user data, or is fenced, stopped or ended.
func Silent(c *v1alpha1.ComputeContract) bool {
	if c.Status.Phase.Finished() && (c.Status.Attempt == nil || !c.Status.Attempt.EndUnconfirmed) {
		return true
	}
	return !OwnsData(c) || FenceConfirmed(c) || Stopped(c)
}

// WritesKept reports whether a backup or a kept disk has the guest's writes after its end.
func WritesKept(c *v1alpha1.ComputeContract) bool {
	return !OwnsData(c) || LastWriteOf(c) == WriteBackedUp || KeepsDisk(c)
}

// MoveForced reports whether a user has forced the rollback or abort between a guest and its replacement.
// Like the annotation of StopFirstRequested, this one names a single replacement.
func MoveForced(old *v1alpha1.ComputeContract, replacement types.UID) bool {
	return replacement != "" && old.Annotations[v1alpha1.AnnotationForceMove] == string(replacement)
}

// StopFirstRequested reports whether a user has allowed a move to end its old guest first.
// The annotation's value is the UID of the new ComputeContract, so neither a manifest nor a record can apply it to a
// later move.
func StopFirstRequested(old, replacement *v1alpha1.ComputeContract) bool {
	return old.Annotations[v1alpha1.AnnotationStopFirst] == string(replacement.UID)
}

// MayFreeSlot reports whether the end of a guest may give its replacement, which has no bid, a host.
func MayFreeSlot(old, replacement *v1alpha1.ComputeContract) bool {
	if a := replacement.Status.Attempt; a == nil || !a.MayBeFull || ReleaseRequested(replacement) {
		return false
	}
	return Notice(old) == nil && Permits(&replacement.Spec, old.Status.Winner)
}

// OmitsMounts reports whether a Compose project may mount files that no backup contains.
func OmitsMounts(c *v1alpha1.ComputeContract) bool {
	return len(Data(c).UnsavedMounts) > 0 || Data(c).MountsUnknown
}

// MayBackUp reports whether the guest can still add backups. Until it cannot, no other guest becomes Active.
func MayBackUp(c *v1alpha1.ComputeContract) bool {
	switch role := Role(c); {
	case role == "" || c.Status.Phase.Finished():
		return false
	case role == v1alpha1.DataActive || !Departing(c):
		return true
	case role == v1alpha1.DataStandby:
		return false
	}
	return !Data(c).Finished && c.Status.Phase != v1alpha1.ComputeReleasing
}

// LastBackup returns the time of the newest backup of this guest, or the zero time.
func LastBackup(c *v1alpha1.ComputeContract) time.Time {
	for _, b := range Data(c).Backups {
		if Claimed(c) && b.Generation == Data(c).Generation {
			return b.Time.Time
		}
	}
	return time.Time{}
}

// LastIntactBackup is like LastBackup, but ignores the inconsistent backups that a new guest would not receive.
func LastIntactBackup(c *v1alpha1.ComputeContract) time.Time {
	for _, b := range Data(c).Backups {
		usable := !b.Inconsistent || c.Spec.Data.MaxPause() == 0
		if Claimed(c) && b.Generation == Data(c).Generation && usable {
			return b.Time.Time
		}
	}
	return time.Time{}
}

// AsPrevious returns what is required to request a guest like this one again. The ComputeContract of
// an adopted guest may lack some fields, which then come from its contract.
func AsPrevious(c *v1alpha1.ComputeContract, contract *v1alpha1.Contract) *v1alpha1.PreviousGuest {
	s := c.Spec.DeepCopy()
	if Adopted(c) {
		s.VMName, s.SSHAuthorizedKeys, s.UserData, s.Prepare = contract.VMName, contract.SSHAuthorizedKeys, contract.UserData, contract.Data.Script()
	}
	previous := &v1alpha1.PreviousGuest{
		Backup: Data(c).FinalBackup, Host: c.Status.Winner, VMName: s.VMName, BidderDIDs: s.BidderDIDs, SSHAuthorizedKeys: s.SSHAuthorizedKeys,
		UserData: s.UserData, Prepare: s.Prepare, Resources: s.Resources, Image: s.Image, Ports: s.Ports, Stopped: StopBackup(c) != "",
	}
	if backups := Data(c).Backups; previous.Backup == "" && len(backups) > 0 {
		previous.Backup = backups[0].ID
	}
	return previous
}
