package compute

import (
	"time"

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
	createdWithData := Role(c) != "" && c.Annotations[v1alpha1.AnnotationCreatedWithData] != ""
	return createdWithData && !Claimed(c) && !Configured(c)
}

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
