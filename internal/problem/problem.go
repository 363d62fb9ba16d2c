// Package problem computes what needs attention in a workspace. The status commands, the console,
// the gauge and the notifier all show this one list.
//
// What a user has asked for is no problem, and neither is an operation that has not exceeded its
// usual time. Everything else is, including a reason that this version does not know.
package problem

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Severity tells how urgent a problem is.
type Severity string

const (
	// Critical means that a service is down, or that data is lost or about to be lost.
	Critical Severity = "critical"
	// Warning means that the services still work.
	Warning Severity = "warning"
)

// Reasons that no condition has.
const (
	ReasonGuestLost  = "GuestLost"
	ReasonGuestEnded = "GuestEnded"
	ReasonNoGuest    = "NoGuest"
	ReasonNotApplied = "ChangeNotApplied"
	ReasonSlow       = "OperationOverdue"
	ReasonUnreadable = "Unreadable"
)

// maxMessage limits a message, in bytes.
const maxMessage = 1500

// Problem is one thing that needs attention.
type Problem struct {
	Subject
	Reason   string   `json:"reason"`
	Severity Severity `json:"severity"`
	// Message is one bounded line without control characters. It can quote a host or a guest.
	Message string `json:"message"`
	// Since is zero if the start is unknown.
	Since time.Time `json:"since,omitzero"`
	// Deadline is when the guest ends or its disk is deleted, or zero.
	Deadline time.Time `json:"deadline,omitzero"`
	// Remedy says what to do. It introduces Command, if there is one.
	Remedy string `json:"remedy"`
	// Command contains the arguments of `kubectl infra`. An upper-case word is for the user to fill in.
	Command []string `json:"command,omitempty"`
	// LostAward identifies the guest if the problem is a loss. Only a loss can be dismissed.
	LostAward string `json:"lostAward,omitempty"`
}

// Subject is the object that has a problem.
type Subject struct {
	// Object names the guest as the plugin's commands do, and any other object as TYPE/NAME.
	Object   string `json:"object"`
	Kind     string `json:"kind"`
	Name     string `json:"name,omitempty"`
	Contract string `json:"contract,omitempty"`
}

// Key identifies a problem for as long as it lasts.
func (p *Problem) Key() string {
	return strings.Join([]string{p.Kind, p.Name, p.Contract, p.Reason, p.LostAward}, "/")
}

// Workspace contains the objects of a workspace.
type Workspace struct {
	Deployments []*client.Deployment
	// Contracts contains the ComputeContracts by name.
	Contracts map[string]*v1alpha1.ComputeContract
	Repos     []v1alpha1.AtprotoRepo
	Offers    []hosting.ComputeOffer
	Hosted    []hosting.ManagedDeployment
	// Unread contains the error for each kind that could not be read.
	Unread map[*client.Kind]error
}

// List returns the problems of a workspace, the most urgent first. The result can change with time alone.
func List(w *Workspace, now time.Time) []Problem {
	var problems []Problem
	for kind, err := range w.Unread {
		problems = append(problems, Problem{
			Subject: Subject{Object: strings.ToLower(kind.Name) + "s", Kind: kind.Name}, Reason: ReasonUnreadable, Severity: Warning,
			Message: "these objects cannot be read, so their problems are unknown: " + err.Error(), Remedy: "Check the API server and your permissions",
		})
	}
	for i := range w.Repos {
		problems = append(problems, ofAccount(&w.Repos[i], now)...)
	}
	problems = append(problems, w.ofGuests(now)...)
	for i := range problems {
		problems[i].Message = printable.Truncate(printable.Line(problems[i].Message), maxMessage)
	}
	slices.SortStableFunc(problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(a.Key(), b.Key()))
	})
	return slices.CompactFunc(problems, func(a, b Problem) bool { return a.Key() == b.Key() })
}
