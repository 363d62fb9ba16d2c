package client

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
	// Price is "free" or the agreed price. It is empty if no price is known.
	Price string `json:"price,omitempty"`
	// EndsAt is the deployment's deadline or the end that the host has announced, whichever is earlier.
	EndsAt    *metav1.Time `json:"endsAt,omitempty"`
	CreatedAt metav1.Time  `json:"createdAt"`
	Private   bool         `json:"private"`
	// Backup is nil if the contract declares no data.
	Backup *BackupSummary `json:"backup,omitempty"`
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
	}
	s.State, s.Message = v.state()
	if s.Backup != nil && s.Message == "" {
		s.Message = s.Backup.Message
	}
	size := v.contract.Resources
	if v.cc != nil && !isFinal(v.status.Phase) { // An edit of the contract does not change its current guest.
		size, s.Image = v.cc.Spec.Resources, v.cc.Spec.Image
	}
	if size != nil {
		s.Resources = *size
	}
	if isFinal(v.status.Phase) {
		return s
	}
	s.Endpoints, s.Price, s.EndsAt = v.guest.Endpoints, v.price(), v.endsAt()
	return s
}

// condition returns a condition of the guest if it has the given status. Without a ComputeContract,
// it uses the deployment's copy of the condition.
func (v *guestView) condition(kind string, status metav1.ConditionStatus) *metav1.Condition {
	conditions := v.d.Status.Conditions
	if v.cc != nil {
		conditions = v.cc.Status.Conditions
	}
	c := meta.FindStatusCondition(conditions, kind)
	switch {
	case c == nil || c.Status != status:
		return nil
	case v.cc != nil || len(v.d.Status.Contracts) <= 1:
		return c
	}
	own := *c
	name, message := firstEntry(c.Message)
	switch {
	case name == v.status.Name:
		own.Message = message
	case kind == v1alpha1.ConditionGuestStopped && v.guest.StopReason != "":
		own.Message = ""
	default:
		return nil
	}
	return &own
}

// firstEntry returns the first contract in a message of the form "a (text), b (text)", and that
// contract's text. The later entries are unreliable, because a host's text can imitate them.
func firstEntry(joined string) (contract, text string) {
	entry, _, _ := strings.Cut(strings.TrimPrefix(joined, "the user data was not applied: "), "), ")
	names, text, _ := strings.Cut(entry, " (")
	contract, _, several := strings.Cut(names, ", ")
	if several {
		return contract, ""
	}
	return contract, strings.TrimSuffix(text, ")")
}

func (v *guestView) state() (state GuestState, message string) {
	phase, wanted := v.status.Phase, v.contract.State == v1alpha1.ContractRequested
	elsewhere := v.d.managedElsewhere()
	switch {
	case v.d.Meta.DeletionTimestamp != nil:
		return StateEnding, "the deployment is being deleted"
	case meta.IsStatusConditionTrue(v.d.Status.Conditions, v1alpha1.ConditionOnHold):
		return StateOnHold, conditionMessage(v.d, v1alpha1.ConditionOnHold)
	case phase == v1alpha1.ContractPhaseFailed:
		return StateFailed, v.status.Message
	case phase == v1alpha1.ContractPhaseReleased:
		return StateEnded, v.status.Message
	case phase == v1alpha1.ContractPhaseReleasing:
		return StateEnding, v.status.Message
	case wanted && elsewhere != nil && v.cc == nil:
		return StateElsewhere, elsewhere.Error()
	case phase == v1alpha1.ContractPhaseDeployed:
		return v.deployedState()
	case HasEnded(v.d):
		return StateEnded, v.status.Message
	case !wanted:
		return StateStaged, ""
	}
	if state, message := v.dataState(); state != "" {
		return state, message
	}
	if v.status.Winner != "" {
		return StateStarting, ""
	}
	return StateRequesting, cmp.Or(v.status.Message, conditionMessage(v.d, v1alpha1.ConditionReady))
}

// deployedState returns the state of a guest whose contract is Deployed. The host's notice comes
// first, because the user must act before the announced time. Only a move precedes the notice.
func (v *guestView) deployedState() (state GuestState, message string) {
	dataState, dataMessage := v.dataState()
	if dataState == StateMoving || dataState == StateMoveBlocked && v.next != nil {
		return dataState, dataMessage
	}
	if c := v.condition(v1alpha1.ConditionEnding, metav1.ConditionTrue); c != nil {
		if v.condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue) != nil {
			return StateEnding, "the guest is stopped, and " + c.Message
		}
		if dataState == StateMoveBlocked {
			return StateEnding, c.Message + "; " + dataMessage
		}
		return StateEnding, c.Message
	}
	if c := v.condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue); c != nil {
		if cmp.Or(v.guest.StopReason, c.Reason) == v1alpha1.ReasonSuspended {
			return StateSuspended, c.Message
		}
		// Start reads the stop reason from the deployment, whose status follows the ComputeContract's.
		if v.guest.Contract != "" && v.guest.StopReason == "" && v.contract.PowerState != v1alpha1.PowerStopped {
			return StateStopping, c.Message
		}
		return StateStopped, c.Message
	}
	if c := v.condition(v1alpha1.ConditionGuestReachable, metav1.ConditionFalse); c != nil {
		return StateUnreachable, c.Message
	}
	if c := v.condition(v1alpha1.ConditionGuestBooted, metav1.ConditionFalse); c != nil {
		return StateBootFailed, c.Message
	}
	if c := v.condition(v1alpha1.ConditionPowerApplied, metav1.ConditionFalse); c != nil &&
		c.Reason != v1alpha1.ReasonPowerUnsupported && v.contract.PowerState == v1alpha1.PowerStopped {
		return StateStopping, c.Message
	}
	if dataState != "" {
		return dataState, dataMessage
	}
	configured := v1alpha1.ConditionContractsConfigured
	if v.cc != nil {
		configured = v1alpha1.ConditionConfigured
	}
	if c := v.condition(configured, metav1.ConditionFalse); c != nil {
		return StateUserDataFailed, c.Message
	}
	if v.changed() && v.contract.Data != nil {
		return StateChanged, "the contract has changed, but the change applies only to a new guest, which receives only the declared data: " +
			"to get one, set replace: OnChange, or stage and request the contract"
	}
	if v.changed() {
		return StateChanged, "the contract has changed, but the change applies only to a new guest with a new disk: to get one, stage and request the contract"
	}
	if v.cc == nil && len(v.d.Status.Contracts) > 1 {
		return StateRunning, "the state may be incomplete: see the conditions of the deployment"
	}
	return StateRunning, ""
}

// changed reports whether the contract has changed in a way that requires a new guest. With the
// reason Changed, the first part of the condition's message contains only names of contracts.
func (v *guestView) changed() bool {
	c := meta.FindStatusCondition(v.d.Status.Conditions, v1alpha1.ConditionContractsCurrent)
	if c == nil || c.Reason != "Changed" {
		return false
	}
	part, _, _ := strings.Cut(c.Message, "; ")
	_, names, _ := strings.Cut(part, ": ")
	return slices.Contains(strings.Split(names, ", "), v.status.Name)
}

func (v *guestView) price() string {
	if v.cc == nil || v.cc.Status.Attempt == nil {
		return ""
	}
	accepted := first(v.cc.Status.Attempt.Bids, func(b v1alpha1.ConsideredBid) bool { return b.Bidder == v.status.Winner && b.Lost == "" })
	if accepted.Price == "0" {
		return "free"
	}
	return accepted.Price
}

// announcedEnd matches the time in the message of the condition Ending.
var announcedEnd = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)`)

func (v *guestView) endsAt() *metav1.Time {
	var end *metav1.Time
	if job, ok := v.d.Object.(*v1alpha1.EphemeralInfra); ok {
		end = job.Status.ExpiresAt
	}
	if c := v.condition(v1alpha1.ConditionEnding, metav1.ConditionTrue); c != nil {
		at, err := time.Parse(time.RFC3339, announcedEnd.FindString(c.Message))
		if err == nil && (end == nil || at.Before(end.Time)) {
			end = &metav1.Time{Time: at}
		}
	}
	return end
}
