package provider

import (
	"context"
	"time"
)

// Keeper is a Provider that can keep the disk of an ended guest, and later start a guest from that
// disk. Implementing this interface is optional. Disks are kept only for deployments with one
// guest.
//
// Each kept disk has a [KeptDisk] entry, which is stored separately from the ledgers. At any time,
// even after a crash, the disk belongs either to that entry or to exactly one deployment. When
// space is low, a Keeper may delete kept disks early. It starts with the tenant that uses the most
// space, and deletes that tenant's oldest disk. See [NextToEvictByUsage].
type Keeper interface {
	// Keep ends a deployment as Delete does, but keeps the guest's disk. The disk expires at the
	// given time or at the ledger's KeptUntil, whichever is later. The guest is stopped, and its
	// ports are closed. If the deployment has no disk, Keep is the same as Delete.
	//
	// The first Keep or Delete call decides whether the disk is kept. A later call to either method
	// only finishes the work of the first call. The later call does not change the expiry time, and
	// does not touch a disk that no longer belongs to the deployment.
	Keep(ctx context.Context, r Ref, token int64, until time.Time) error

	// Undelete assigns the kept disk d.Spec.KeptDisk to a deployment that has no guest. It copies
	// the disk's plan to the deployment's ledger, but does not start the guest. The next Apply call
	// starts the guest with its old host keys, even if the guest had powered itself off. If the
	// plan keeps the guest stopped, that Apply call still assigns the guest's endpoints.
	//
	// The ledger has a plan only after Undelete has completed. Calling Undelete again after that
	// changes nothing. If Undelete is interrupted, Keep and Delete must still find the disk.
	//
	// Undelete checks the token as Apply does. It fails with [CodeDiskNotKept] unless the disk is
	// kept for the same workspace, tenant and region. Apply fails with the same code if
	// d.Spec.KeptDisk is set and Undelete has not completed. For such a deployment, Apply therefore
	// neither creates a disk nor takes one from a pool.
	Undelete(ctx context.Context, d *Deployment, token int64) error

	// Kept lists the kept disks of all workspaces, including those that have expired.
	Kept(ctx context.Context) ([]KeptDisk, error)

	// DeleteKept deletes a disk that Kept has returned. It does nothing if the disk was deleted or
	// undeleted after that call to Kept. This holds even if the undeleted guest has ended and its
	// disk is kept again.
	DeleteKept(ctx context.Context, disk *KeptDisk) error
}

// KeptDisk is the entry that describes a kept disk.
type KeptDisk struct {
	// Ref is the deployment that last had the disk.
	Ref
	// ID is the identity of the deployment that created the disk. It never changes.
	ID string `json:"id"`
	// Plan is the last plan of the disk's guest.
	Plan *Plan `json:"plan"`
	// Boot and KeepSeconds are copied from the ledger.
	Boot        int64  `json:"boot,omitempty"`
	KeepSeconds *int32 `json:"keepSeconds,omitempty"`
	// KeptAt is when the guest ended. KeptUntil is when the controller deletes the disk.
	KeptAt    time.Time `json:"keptAt"`
	KeptUntil time.Time `json:"keptUntil"`
	// Bytes is the space that the disk occupies, or 0 if that is unknown.
	Bytes int64 `json:"bytes,omitempty"`
}
