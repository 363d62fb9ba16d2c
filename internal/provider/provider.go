package provider

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Provider runs guests. Every method may be called by several controllers at once, and again
// after any failure: what is there already is taken over. Errors are for the log; those
// that the controller understands are the sentinels of this package, wrapped.
type Provider interface {
	// OwnDisk tells whether the guests are on the disk of the host that the controller
	// runs on.
	OwnDisk() bool
	// Plan what follows from a spec. It asks nobody, and returns the same for the same.
	// A Refusal says that the provider can't do it.
	Plan(d *Deployment) (*Plan, error)
	// Apply makes the guests what the plan says: those that are missing are made, others
	// than the plan's are removed, those that were stopped from outside are started with
	// their disks. It returns once that has begun; Observe tells how far it is. A guest that
	// has ended by itself stays so. ErrStaleToken: a higher token was seen.
	Apply(ctx context.Context, d *Deployment, p *Plan, token int64) error
	// Delete the guests with their disks, however far an Apply had come. No Apply does
	// anything afterwards. ErrStaleToken: a higher token was seen.
	Delete(ctx context.Context, r Ref, token int64) error
	// Observe changes nothing. Guests that aren't there are no error.
	Observe(ctx context.Context, r Ref) (*Observed, error)
	// Notify has changed, which doesn't block, called from now on when guests have changed by
	// themselves, until stop is called. At first it is called for each ledger that isn't Deleted:
	// so a controller learns of orphans.
	Notify(changed func(Ref)) (stop func())
}

// Ref is what a provider finds the guests of a deployment by. Nothing in it is given by the
// provider, so it is known before they are made.
type Ref struct {
	// Workspace of the ManagedDeployment.
	Workspace string `json:"workspace"`
	// Name of the ManagedDeployment: no other one gets its guests.
	Name string `json:"name"`
	// Tenant, Region and Identity are those of its spec.
	Tenant   string `json:"tenant"`
	Region   string `json:"region,omitempty"`
	Identity string `json:"identity"`
}

// Deployment is what a provider is told of a ManagedDeployment.
type Deployment struct {
	Ref
	// Generation of the spec.
	Generation int64
	// Spec is not to be changed.
	Spec *v1alpha1.ManagedDeploymentSpec
}

// Observed is how the guests of a deployment are.
type Observed struct {
	// Ledger that the provider keeps; nil: it was never told to apply or delete.
	Ledger *Ledger
	// Guests that there are, or shall be by the ledger's plan, in its order.
	Guests []Guest
	// Warning is set if the guests are not fully isolated from their host.
	Warning *Warning
}

// Ledger of a deployment.
type Ledger struct {
	Ref
	// Token is the highest that was seen.
	Token int64 `json:"token"`
	// Generation, Fingerprint and Plan that were applied last.
	Generation  int64  `json:"generation,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"`
	Plan        *Plan  `json:"plan,omitempty"`
	// Applied says that the plan was carried out to its end once.
	Applied bool `json:"applied,omitempty"`
	// Boot counts the explicit starts and restarts. Store it with each run of a guest: a run from an
	// earlier boot must be replaced, and its power-off must be ignored.
	Boot int64 `json:"boot,omitempty"`
	// StopOnPowerOff is true if any plan of the current boot has requested it. A later plan therefore
	// cannot end a guest that is already Stopped.
	StopOnPowerOff bool `json:"stopOnPowerOff,omitempty"`
	// Deleting says that the guests are being deleted. No Apply does anything any more.
	Deleting bool `json:"deleting,omitempty"`
	// Deleted says that nothing of the guests is left.
	Deleted bool `json:"deleted,omitempty"`
}

// Guest is how one is.
type Guest struct {
	v1alpha1.GuestStatus
	// Down says that the guest was stopped from outside, or never started: an Apply starts
	// it.
	Down bool
	// NotBefore is when that may be, for one that was just started and didn't last. Zero: at
	// once.
	NotBefore time.Time
	// DiskLost says that the disk isn't there any more. An Apply doesn't make another.
	DiskLost bool
	// BootProblem is evidence of why a guest has never responded, such as "its console is empty". The
	// bidder publishes it, so it must be empty once a tenant could have logged in.
	BootProblem string
}
