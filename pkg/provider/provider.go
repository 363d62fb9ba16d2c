package provider

import (
	"context"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Provider runs guests. Several controllers can call its methods concurrently, and can repeat a
// call after any failure. Each method must therefore reuse whatever an earlier call has already
// created.
//
// Error messages appear only in the controller's log. Use [Refuse] for an error that a retry cannot
// fix.
type Provider interface {
	// OwnDisk reports whether the guests are stored on the controller's own machine. If so, only
	// the controller on that machine manages them.
	OwnDisk() bool
	// Plan derives the plan from a spec, usually with [NewPlan]. It must be deterministic and do no I/O.
	Plan(d *Deployment) (*Plan, error)
	// Apply creates the planned guests that are missing, and deletes the guests that are not in the
	// plan. It starts or stops each guest as the plan requests, and preserves the guest's disk when
	// it does so. It does not start a guest that has powered itself off during the current boot. It
	// can return before the guests are running.
	//
	// It returns [ErrStaleToken] and changes nothing if the ledger has a higher token.
	Apply(ctx context.Context, d *Deployment, p *Plan, token int64) error
	// Delete deletes the guests and their disks, including those of an interrupted Apply. Later Apply
	// calls must fail with [CodeIdentityUsed]. It checks the token as Apply does.
	Delete(ctx context.Context, r Ref, token int64) error
	// Observe returns the ledger and the state of the guests without changing anything. A missing
	// ledger is not an error.
	Observe(ctx context.Context, r Ref) (*Observed, error)
	// Notify registers a callback, which the provider calls whenever the state of a deployment's
	// guests changes. Initially, the provider also calls it for each ledger that is not marked
	// Deleted. The controller uses these initial calls to find guests whose ManagedDeployment is
	// missing. The callback does not block. Call the returned function to unregister the callback.
	Notify(changed func(Ref)) (stop func())
}

// Ref identifies the guests of a deployment. It is known before any guest exists.
type Ref struct {
	// Workspace is the workspace of the ManagedDeployment.
	Workspace string `json:"workspace"`
	// Name is the name of the ManagedDeployment. No deployment with another name may use the
	// guests.
	Name string `json:"name"`
	// Tenant, Region and Identity are copied from the spec.
	Tenant   string `json:"tenant"`
	Region   string `json:"region,omitempty"`
	Identity string `json:"identity"`
}

// Deployment is the provider's view of a ManagedDeployment.
type Deployment struct {
	Ref
	// Generation is the generation of the spec.
	Generation int64
	// Spec is the desired state. The provider must not modify it.
	Spec *v1alpha1.ManagedDeploymentSpec
}

// Observed is the state of a deployment at the provider.
type Observed struct {
	// Ledger is nil if neither Apply nor Delete was ever called.
	Ledger *Ledger
	// Guests has one entry for each guest of the ledger's plan, in the same order.
	Guests []Guest
	// Warning is set if the guests are not fully isolated from their host.
	Warning *Warning
}

// Ledger is the durable record of a deployment. Store it with the guests, and keep it after their deletion.
type Ledger struct {
	Ref
	// Token is the highest fencing token that was seen.
	Token int64 `json:"token"`
	// Generation, Fingerprint and Plan describe the most recent Apply call.
	Generation  int64  `json:"generation,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"`
	Plan        *Plan  `json:"plan,omitempty"`
	// Applied is true if an Apply call has completed for this plan.
	Applied bool `json:"applied,omitempty"`
	// Boot is the number of times that the guests were explicitly started or restarted. Whenever
	// you start a guest, store the current value with that guest. If a guest's stored value is
	// lower than Boot, restart the guest, even if it has powered itself off.
	Boot int64 `json:"boot,omitempty"`
	// StopOnPowerOff becomes true when a plan sets Power.StopOnPowerOff. Two plans are needed to
	// clear it: the first turns the setting off, and a later one starts or restarts the guests.
	// This protects a guest that is Stopped because it has powered itself off. A single plan, such
	// as one from a restored backup, cannot end that guest.
	StopOnPowerOff bool `json:"stopOnPowerOff,omitempty"`
	// KeepSeconds is the most recent spec.keepSeconds that was set. Only a [Keeper] stores it.
	KeepSeconds *int32 `json:"keepSeconds,omitempty"`
	// KeptDisk is the ID of the kept disk that was assigned to the deployment, or empty.
	KeptDisk string `json:"keptDisk,omitempty"`
	// KeptUntil is the expiry time of a kept disk, or zero if no disk is kept. If Deleting is true,
	// KeptUntil is when the deployment's disk expires. If Deleting is false, the disk was
	// undeleted, and KeptUntil is the disk's previous expiry time.
	KeptUntil time.Time `json:"keptUntil,omitzero"`
	// StopIsPrecaution is true if StopOnPowerOff was set as a precaution for the first boot of an
	// undeleted guest. It becomes false on the next boot, or when a plan disables StopOnPowerOff.
	// See [Ledger.DropsPrecaution].
	StopIsPrecaution bool `json:"stopIsPrecaution,omitempty"`
	// Deleting is true once a Delete call has begun.
	Deleting bool `json:"deleting,omitempty"`
	// Deleted is true once a Delete call has completed.
	Deleted bool `json:"deleted,omitempty"`
}

// Admit checks that a call may change the deployment, and stores the call's token in the ledger.
// Call it under the lock or precondition that protects the ledger.
func (l *Ledger) Admit(r Ref, token int64) error {
	switch {
	case l.Ref != r:
		return Refuse(CodeIdentityTaken, fmt.Errorf("the identity belongs to %s/%s", l.Workspace, l.Name))
	case token < l.Token:
		return fmt.Errorf("%w: got %d, the ledger has %d", ErrStaleToken, token, l.Token)
	}
	l.Token = token
	return nil
}

// Guest is the state of one guest.
type Guest struct {
	v1alpha1.GuestStatus
	// Down is true if the guest should run but does not. The controller then calls Apply.
	Down bool
	// NotBefore is the earliest time at which the controller calls Apply for a guest that is down.
	// It is set if the guest keeps crashing. Zero means no delay.
	NotBefore time.Time
	// DiskLost is true if the guest's disk no longer exists. Apply must not create a new one.
	DiskLost bool
	// BootProblem describes a symptom of a guest that has never responded, such as "its console is
	// empty". The bidder publishes this text. It must therefore be empty as soon as the tenant
	// could have logged in, because it might then reveal the tenant's data.
	BootProblem string
}
