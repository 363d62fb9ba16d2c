package provider

import "context"

// Pooler is a Provider that can boot guests before they are requested. Implementing it is optional.
//
// A pooled guest has its own host key and accepts no login. When Apply needs a new guest, it looks
// for a ready pooled guest with the same workspace, image and size. Moving that guest to the
// deployment is called a hand-over. Apply checks the fencing token before the hand-over.
//
// The hand-over must be atomic: after a crash, the guest belongs either to the pool or to the
// deployment. After the hand-over, the guest behaves like any other guest, and never returns to a
// pool.
type Pooler interface {
	// SetPool starts and deletes pooled guests to bring the pool to its desired state. It deletes
	// surplus guests at once, but may start missing guests over several calls. It never changes a
	// guest that was handed over. A pool without guests is deleted.
	//
	// It returns [ErrPoolUnsupported] if the provider's configuration does not allow a pool, and otherwise
	// the same kinds of errors as Apply. The status is valid even if there is an error.
	SetPool(ctx context.Context, p *Pool) (PoolStatus, error)
	// Pools lists the existing pools. The controller uses the list to delete pools whose
	// ComputeOffer no longer exists.
	Pools(ctx context.Context) ([]PoolRef, error)
}

// PoolRef identifies a pool.
type PoolRef struct {
	// Workspace and Name identify the ComputeOffer.
	Workspace, Name string
}

// Pool is the desired state of a pool.
type Pool struct {
	PoolRef
	// Region is copied from the offer.
	Region string
	// Guests has one entry for each guest, in the order in which to start them.
	Guests []PooledGuest
}

// PooledGuest describes a guest of a pool. Its fields have the same meaning as in [PlannedGuest].
type PooledGuest struct {
	Image   string `json:"image,omitempty"`
	CPU     int64  `json:"cpu,omitempty"`
	Memory  int64  `json:"memory,omitempty"`
	Storage int64  `json:"storage,omitempty"`
}

// PooledGuestFor describes the pooled guest that Apply can use for the planned guest g.
func PooledGuestFor(g *PlannedGuest) PooledGuest {
	return PooledGuest{Image: g.Image, CPU: g.CPU, Memory: g.Memory, Storage: g.Storage}
}

// PoolStatus is the state of a pool at the provider.
type PoolStatus struct {
	// Ready is the number of guests that can be handed over.
	Ready int
	// BootProblem describes a symptom of a pooled guest that has not become ready, such as "its
	// console is empty". It is empty if there is no known symptom.
	BootProblem string
}
