package view

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Guest contains what is known about the guest of one contract.
type Guest struct {
	Deployment *Deployment
	Contract   string
	// Spec, Progress and Placement are the contract's entries in spec.contracts, status.contracts and status.guests.
	// Each is empty if its list lacks the contract.
	Spec      v1alpha1.Contract
	Progress  v1alpha1.ContractStatus
	Placement v1alpha1.ContractGuest
	// Current is nil if the contract has no ComputeContract, or if the user cannot read it.
	Current *v1alpha1.ComputeContract
	// Replacement is nil unless a replacement is in progress.
	Replacement *v1alpha1.ComputeContract
}

// Guests returns one guest for each contract in the spec or the status. The map contains ComputeContracts by name.
func (d *Deployment) Guests(contracts map[string]*v1alpha1.ComputeContract) []Guest {
	names := d.ContractNames()
	for i := range d.Status.Contracts {
		if name := d.Status.Contracts[i].Name; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	resolve := func(request v1alpha1.ContractRequest) *v1alpha1.ComputeContract {
		if cc := contracts[request.ComputeContract]; cc != nil && cc.UID == request.UID {
			return cc
		}
		return nil
	}
	guests := make([]Guest, len(names))
	for i, name := range names {
		isCurrent := func(r v1alpha1.ContractRequest) bool { return r.Contract == name }
		isNext := func(r v1alpha1.ContractRequest) bool { return r.Contract == name && !r.Superseded }
		guests[i] = Guest{
			Deployment:  d,
			Contract:    name,
			Spec:        find.First(d.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.Name == name }),
			Progress:    find.First(d.Status.Contracts, func(c v1alpha1.ContractStatus) bool { return c.Name == name }),
			Placement:   find.First(d.Status.Guests, func(g v1alpha1.ContractGuest) bool { return g.Contract == name }),
			Current:     resolve(find.First(d.Status.Requests, isCurrent)),
			Replacement: resolve(find.First(d.Status.Replacements, isNext)),
		}
	}
	return guests
}

// Status returns the result of EntryOf.
func (v *Guest) Status() v1alpha1.GuestStatus { return v.Deployment.EntryOf(v.Contract) }

// MessageUnobserved describes a contract whose spec the controller has not seen yet.
const MessageUnobserved = "waiting for the controller"

// Observed reports whether a contract's entry of status.states, or its absence, answers the present spec.
func (d *Deployment) Observed(contract string) bool {
	entry := d.Status.StateOf(contract)
	answered := entry != nil && entry.Verdict != "" || entry == nil && d.Declared(contract) == nil
	return answered && d.Status.ObservedGeneration >= d.Meta.Generation
}

// EntryOf returns a contract's entry of status.states. It anticipates a deletion, a hold or a request that the controller
// has not seen yet, and never returns the verdict on an earlier spec.
func (d *Deployment) EntryOf(contract string) v1alpha1.GuestStatus {
	status := d.storedEntry(contract)
	with := func(v model.Health) {
		status.Verdict, status.Cause, status.Message = model.VerdictOf(v), v.Reason, v.Message
	}
	if !d.Observed(contract) {
		status.Step = ""
	}
	switch whole, deleted := model.HealthOf(d.Meta, d.Status), d.Meta.DeletionTimestamp; {
	case status.Verdict != "" && model.Outcome(d.Status.Conditions) != nil: // The result of a job is final.
	case deleted != nil && status.Cause != v1alpha1.ReasonDeleting && status.State != v1alpha1.GuestEnding:
		status.State, status.Reason, status.Since = v1alpha1.GuestEnding, v1alpha1.ReasonDeleting, *deleted
		with(model.Reconciling(v1alpha1.ReasonDeleting, "the deployment is being deleted"))
	case deleted != nil:
	case meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionOnHold):
		status.State = v1alpha1.GuestOnHold
		with(model.Stalled(v1alpha1.ConditionOnHold, d.ConditionMessage(v1alpha1.ConditionOnHold)))
	case d.Observed(contract):
	case status.Verdict == "" && whole.Type == model.ConditionStalled: // The server has refused the controller's first write.
		with(whole)
	case status.State == v1alpha1.GuestStaged && d.AwaitsGuest(contract):
		status.State = v1alpha1.GuestRequesting
		fallthrough
	default:
		with(model.Reconciling(model.ReasonNotObserved, strings.TrimSuffix(MessageUnobserved+"; "+status.Message, "; ")))
	}
	return status
}

// storedEntry derives an entry from the phase if no controller of this installation has seen the contract.
func (d *Deployment) storedEntry(contract string) v1alpha1.GuestStatus {
	if stored := d.Status.StateOf(contract); stored != nil {
		return *stored
	}
	progress := find.First(d.Status.Contracts, func(c v1alpha1.ContractStatus) bool { return c.Name == contract })
	status := v1alpha1.GuestStatus{Contract: contract, Message: progress.Message}
	phase, wanted := progress.Phase, ptr.Deref(d.Declared(contract), v1alpha1.Contract{}).State == v1alpha1.ContractRequested
	switch elsewhere := d.ManagedElsewhere(); {
	case phase == v1alpha1.ContractPhaseFailed:
		status.State = v1alpha1.GuestFailed
	case phase == v1alpha1.ContractPhaseReleased:
		status.State = v1alpha1.GuestEnded
	case phase == v1alpha1.ContractPhaseReleasing:
		status.State = v1alpha1.GuestEnding
	case wanted && elsewhere != nil:
		status.State, status.Message = v1alpha1.GuestManagedElsewhere, elsewhere.Error()
	case phase == v1alpha1.ContractPhaseDeployed:
		status.State = v1alpha1.GuestRunning
	case HasEnded(d):
		status.State = v1alpha1.GuestEnded
	case !wanted:
		status.State = v1alpha1.GuestStaged
	case progress.Winner != "":
		status.State = v1alpha1.GuestStarting
	default:
		status.State = v1alpha1.GuestRequesting
	}
	return status
}

// GuestExists reports whether a host has started the guest. A guest with data becomes Held only
// after its restore.
func GuestExists(cc *v1alpha1.ComputeContract) bool {
	return cc.Status.Phase == v1alpha1.ComputeHeld || cc.Spec.Data != nil && cc.Status.Receipt != nil
}

// ShortIDLength is the number of digits with which messages and tables show a backup's ID. restic
// shows the same number.
const ShortIDLength = 8

// ShortID abbreviates a backup's ID.
func ShortID(id string) string { return id[:min(len(id), ShortIDLength)] }
