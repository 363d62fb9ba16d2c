package client

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// GuestState is the state of a guest in plain words.
type GuestState string

// These are the states of a guest. The user guide explains them.
const (
	StateStaged         GuestState = "Staged"
	StateRequesting     GuestState = "Requesting"
	StateStarting       GuestState = "Starting"
	StateRunning        GuestState = "Running"
	StateUnhealthy      GuestState = "Unhealthy"
	StateChanged        GuestState = "Changed"
	StateRestoring      GuestState = "Restoring"
	StateRestoreFailed  GuestState = "Restore failed"
	StateMoving         GuestState = "Moving"
	StateMoveBlocked    GuestState = "Move blocked"
	StateStopping       GuestState = "Stopping"
	StateStopped        GuestState = "Stopped"
	StateSuspended      GuestState = "Suspended"
	StateUnreachable    GuestState = "Unreachable"
	StateBootFailed     GuestState = "Boot failed"
	StateUserDataFailed GuestState = "User data failed"
	StateEnding         GuestState = "Ending"
	StateEnded          GuestState = "Ended"
	StateFailed         GuestState = "Failed"
	StateOnHold         GuestState = "On hold"
	StateElsewhere      GuestState = "Managed elsewhere"
	// StateDeleted appears only in a watch.
	StateDeleted GuestState = "Deleted"
)

// stateWords lists the states that are shown with another name than they have in the API.
var stateWords = map[v1alpha1.GuestState]GuestState{
	v1alpha1.GuestRestoreFailed: StateRestoreFailed, v1alpha1.GuestMoveBlocked: StateMoveBlocked, v1alpha1.GuestBootFailed: StateBootFailed,
	v1alpha1.GuestUserDataFailed: StateUserDataFailed, v1alpha1.GuestOnHold: StateOnHold, v1alpha1.GuestManagedElsewhere: StateElsewhere,
}

// GuestSummary describes the guest of one contract. Its text can come from other accounts.
type GuestSummary struct {
	// Name is the argument that names the guest in the plugin's commands.
	Name string `json:"name"`
	// Kind, Deployment and Contract identify the contract.
	Kind       string     `json:"kind"`
	Deployment string     `json:"deployment"`
	Contract   string     `json:"contract"`
	State      GuestState `json:"state"`
	// Message explains the state, if an explanation is known.
	Message string `json:"message,omitempty"`
	// Host is the host's DID. HostHandle is its verified handle, which the caller looks up.
	Host       string `json:"host,omitempty"`
	HostHandle string `json:"hostHandle,omitempty"`
	// Image and Resources are the requested values. The host chooses the omitted ones.
	Image     string                      `json:"image,omitempty"`
	Resources v1alpha1.ComputeResources   `json:"resources,omitzero"`
	Endpoints []v1alpha1.ContractEndpoint `json:"endpoints,omitempty"`
	// Platform is what the guest runs on, as far as that is known.
	Platform v1alpha1.GuestPlatform `json:"platform,omitzero"`
	// Price is "free" or the agreed price. It is empty if no price is known.
	Price string `json:"price,omitempty"`
	// EndsAt is the deployment's deadline or the end that the host has announced, whichever is earlier.
	EndsAt    *metav1.Time `json:"endsAt,omitempty"`
	CreatedAt metav1.Time  `json:"createdAt"`
	Private   bool         `json:"private"`
	// Backup is nil if the contract declares no data.
	Backup *BackupSummary `json:"backup,omitempty"`

	// Status is the contract's entry in status.states.
	Status v1alpha1.GuestStatus `json:"-"`
	// Current and Replacement are the contract's ComputeContracts. They are nil if they do not exist or were not read.
	Current, Replacement *v1alpha1.ComputeContract `json:"-"`
}

// guestView contains what is known about the guest of one contract.
type guestView struct {
	d        *Deployment
	contract v1alpha1.Contract
	status   v1alpha1.ContractStatus
	guest    v1alpha1.ContractGuest
	// cc is nil if the contract has no ComputeContract, or if the user cannot read it.
	cc *v1alpha1.ComputeContract
	// next is the ComputeContract that replaces cc. It is nil unless a replacement is in progress.
	next *v1alpha1.ComputeContract
}

// first returns the first matching item, or the zero value.
func first[T any](items []T, matches func(T) bool) (item T) {
	if i := slices.IndexFunc(items, matches); i >= 0 {
		return items[i]
	}
	return item
}

// Summarize returns one summary for each contract in a deployment's spec or status. The map
// contains ComputeContracts by name.
func Summarize(d *Deployment, shadowed bool, contracts map[string]*v1alpha1.ComputeContract) []GuestSummary {
	names := d.ContractNames()
	for i := range d.Status.Contracts {
		if name := d.Status.Contracts[i].Name; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	out := make([]GuestSummary, len(names))
	for i, name := range names {
		v := guestView{
			d:        d,
			contract: first(d.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.Name == name }),
			status:   first(d.Status.Contracts, func(c v1alpha1.ContractStatus) bool { return c.Name == name }),
			guest:    first(d.Status.Guests, func(g v1alpha1.ContractGuest) bool { return g.Contract == name }),
		}
		request := first(d.Status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == name })
		if cc := contracts[request.ComputeContract]; cc != nil && cc.UID == request.UID {
			v.cc = cc
		}
		request = first(d.Status.Replacements, func(r v1alpha1.ContractRequest) bool { return r.Contract == name && !r.Superseded })
		if cc := contracts[request.ComputeContract]; cc != nil && cc.UID == request.UID {
			v.next = cc
		}
		out[i] = v.summary()
		out[i].Name, out[i].Contract = d.GuestName(name, shadowed), name
		if s := &out[i]; v.status.Winner != "" && (s.State == StateEnded || s.State == StateFailed) {
			s.Message = strings.TrimPrefix(s.Message+"; if its host has kept the disk, run: kubectl infra undelete "+s.Name, "; ")
		}
	}
	return out
}

func (v *guestView) summary() GuestSummary {
	s := GuestSummary{
		Kind: v.d.Kind.Name, Deployment: v.d.Name, Host: v.status.Winner, Image: v.contract.Image,
		CreatedAt: v.d.Meta.CreationTimestamp, Private: v.d.Spec.Record == nil, Backup: v.backup(),
		Status: v.guestStatus(), Current: v.cc, Replacement: v.next,
	}
	s.State, s.Message = cmp.Or(stateWords[s.Status.State], GuestState(s.Status.State)), s.Status.Message
	if s.Backup != nil && s.Message == "" {
		s.Message = s.Backup.Message
	}
	size := v.contract.Resources
	if v.cc != nil && !isFinal(v.status.Phase) { // An edit of the contract does not change its current guest.
		size, s.Image, s.Platform = v.cc.Spec.Resources, v.cc.Spec.Image, compute.Platform(v.cc)
	}
	if size != nil {
		s.Resources = *size
	}
	if isFinal(v.status.Phase) {
		return s
	}
	s.Endpoints, s.Price, s.EndsAt = v.guest.Endpoints, s.Status.Price, s.Status.EndsAt
	if s.Price == "0" {
		s.Price = "free"
	}
	return s
}

// guestStatus returns the contract's entry in status.states. It anticipates a deletion, a hold or a
// request that the controller has not seen yet.
func (v *guestView) guestStatus() v1alpha1.GuestStatus {
	stored := v.d.Status.StateOf(cmp.Or(v.contract.Name, v.status.Name))
	if stored == nil {
		return v.legacyStatus()
	}
	status := *stored
	switch deleted := v.d.Meta.DeletionTimestamp; {
	case deleted != nil && status.State != v1alpha1.GuestEnding:
		status.State, status.Reason, status.Message, status.Since = v1alpha1.GuestEnding, v1alpha1.ReasonDeleting, "the deployment is being deleted", *deleted
	case deleted == nil && meta.IsStatusConditionTrue(v.d.Status.Conditions, v1alpha1.ConditionOnHold):
		status.State, status.Message = v1alpha1.GuestOnHold, conditionMessage(v.d, v1alpha1.ConditionOnHold)
	case status.State == v1alpha1.GuestStaged && v.contract.State == v1alpha1.ContractRequested:
		status.State = v1alpha1.GuestRequesting
	}
	return status
}
