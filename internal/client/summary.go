package client

import (
	"cmp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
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
	StateComplete       GuestState = "Complete"
	StateDeadline       GuestState = "Deadline exceeded"
	StateDenied         GuestState = "Denied"
	StateOnHold         GuestState = "On hold"
	StateElsewhere      GuestState = "Managed elsewhere"
	// StateDeleted appears only in a watch.
	StateDeleted GuestState = "Deleted"
)

// stateWords lists the states that are shown with another name than they have in the API.
var stateWords = map[v1alpha1.GuestState]GuestState{
	v1alpha1.GuestRestoreFailed: StateRestoreFailed, v1alpha1.GuestMoveBlocked: StateMoveBlocked, v1alpha1.GuestBootFailed: StateBootFailed,
	v1alpha1.GuestUserDataFailed: StateUserDataFailed, v1alpha1.GuestOnHold: StateOnHold, v1alpha1.GuestManagedElsewhere: StateElsewhere,
	v1alpha1.GuestDeadlineExceeded: StateDeadline,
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
	// Verdict and Cause repeat the fields of the contract's entry in status.states.
	Verdict v1alpha1.Verdict `json:"verdict"`
	Cause   string           `json:"cause,omitempty"`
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

// guestView summarizes a guest.
type guestView struct{ *view.Guest }

// Summarize returns one summary for each contract in a deployment's spec or status. The map
// contains ComputeContracts by name.
func Summarize(d *Deployment, shadowed bool, contracts map[string]*v1alpha1.ComputeContract) []GuestSummary {
	guests := d.Guests(contracts)
	out := make([]GuestSummary, len(guests))
	for i := range guests {
		v := guestView{&guests[i]}
		out[i] = v.summary()
		out[i].Name, out[i].Contract = d.GuestName(v.Contract, shadowed), v.Contract
		mayBeKept := v.Progress.Winner != "" && (d.Kind == Infras || v.Spec.KeepSeconds != nil)
		if s := &out[i]; mayBeKept && (s.State == StateEnded || s.State == StateFailed) {
			s.Message = strings.TrimPrefix(s.Message+"; if its host has kept the disk, run: kubectl infra undelete "+s.Name, "; ")
		}
	}
	return out
}

func (v *guestView) summary() GuestSummary {
	s := GuestSummary{
		Kind: v.Deployment.Kind.Name, Deployment: v.Deployment.Name, Host: v.Progress.Winner, Image: v.Spec.Image,
		CreatedAt: v.Deployment.Meta.CreationTimestamp, Private: v.Deployment.Spec.Record == nil, Backup: v.backup(),
		Status: v.Status(), Current: v.Current, Replacement: v.Replacement,
	}
	s.State, s.Message = cmp.Or(stateWords[s.Status.State], GuestState(s.Status.State)), s.Status.Message
	s.Verdict, s.Cause = s.Status.Verdict, s.Status.Cause
	if s.Backup != nil && s.Message == "" {
		s.Message = s.Backup.Message
	}
	size := v.Spec.Resources
	if v.Current != nil && !view.IsFinal(v.Progress.Phase) { // An edit of the contract does not change its current guest.
		size, s.Image, s.Platform = v.Current.Spec.Resources, v.Current.Spec.Image, compute.Platform(v.Current)
	}
	if size != nil {
		s.Resources = *size
	}
	if view.IsFinal(v.Progress.Phase) {
		return s
	}
	s.Endpoints, s.Price, s.EndsAt = v.Placement.Endpoints, s.Status.Price, s.Status.EndsAt
	if s.Price == "0" {
		s.Price = "free"
	}
	return s
}
