// Package problem computes what needs attention in a workspace. The status commands, the console,
// the gauge and the notifier all show this one list.
//
// What a user has asked for is no problem, and neither is an operation that has not exceeded its
// usual time. Everything else is, including a reason that this version does not know.
//
// Problems are computed instead of stored. A stored list would stay empty when its controller stops, and could not
// report what the reader fails to read. Only a loss is stored, because its evidence is deleted with the guest.
package problem

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Severity tells how urgent a problem is.
type Severity = fault.Severity

// These are the severities.
const (
	Critical = fault.Critical
	Warning  = fault.Warning
)

// Reasons that no condition has.
const (
	ReasonGuestLost   = "GuestLost"
	ReasonGuestEnded  = "GuestEnded"
	ReasonDataShrank  = "DataShrank"
	ReasonNoGuest     = "NoGuest"
	ReasonSlow        = "OperationOverdue"
	ReasonHostTaken   = "HostTaken"
	ReasonUnreadable  = "Unreadable"
	ReasonPortPending = "PortPending"

	ReasonCertificateMissing  = "CertificateMissing"
	ReasonCertificateExpiring = "CertificateExpiring"
)

// These limits are in bytes.
const maxMessage, maxReason = 1500, 128

// Problem is one thing that needs attention.
type Problem struct {
	Subject
	Reason   string   `json:"reason"`
	Severity Severity `json:"severity"`
	// Message is one bounded line without control characters. It can quote a host or a guest.
	Message string `json:"message"`
	// Since is zero if the start is unknown.
	Since time.Time `json:"since,omitzero"`
	// Deadline is when the guest ends, its disk or backup is deleted, or a certificate expires. It can be zero.
	Deadline time.Time `json:"deadline,omitzero"`
	// Remedy says what to do. It introduces Command, if there is one.
	Remedy string `json:"remedy"`
	// Command contains the arguments of `kubectl infra`. An upper-case word is for the user to fill in.
	Command []string `json:"command,omitempty"`
	// Then lists the commands that follow Command.
	Then [][]string `json:"then,omitempty"`
	// LostAward identifies the guest if the problem is a loss.
	LostAward string `json:"lostAward,omitempty"`
	// FullBackup is the ID of the last backup with the data, if nearly all of that data is gone.
	FullBackup string `json:"fullBackup,omitempty"`

	// replaces is true if only a new guest ends the problem.
	replaces bool
	// skipsBackup is true if the remedy ends with the command that gives up a final backup.
	skipsBackup bool
	// missingPorts is the ComputeContract of the problem PortsMissing.
	missingPorts *v1alpha1.ComputeContract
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
		problems = append(problems, w.ofDeletedInfras(&w.Repos[i], now)...)
	}
	problems = append(problems, w.ofGuests(now)...)
	problems = append(problems, w.ofHost()...)
	problems = append(problems, w.ofRecoveryKey()...)
	for i := range problems {
		problems[i].Reason = printable.Excerpt(problems[i].Reason, maxReason)
		problems[i].Message = printable.Excerpt(problems[i].Message, maxMessage)
	}
	never := now.AddDate(1000, 0, 0)
	slices.SortStableFunc(problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Or(a.Deadline, never).Compare(cmp.Or(b.Deadline, never)), cmp.Compare(a.Key(), b.Key()))
	})
	seen := map[string]bool{}
	return slices.DeleteFunc(problems, func(p Problem) bool {
		repeated := seen[p.Key()]
		seen[p.Key()] = true
		return repeated
	})
}
