package problem

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Note is the severity of what is worth knowing, but is no problem.
const Note Severity = "note"

// accounts is the subject of a note or a problem that concerns the whole installation.
var accounts = Subject{Object: view.AtprotoRepos.Resource, Kind: view.AtprotoRepos.Name}

var noteRules = []rule{
	{condition: fault.ConditionProjectUpdated, status: isUnknown, lasts: fault.WatchPatience, severity: Note,
		remedy: "If the command that began the update was interrupted, finish the update", command: "deploy NAME --resume"},
	{condition: fault.ConditionImagesCurrent, reason: fault.ReasonNewerImages, severity: Note, remedy: "Update the project", command: "deploy NAME --pull --rollback-on-failure"},
	{condition: fault.ConditionImagesCurrent, reason: fault.ReasonImagesSkipped, severity: Note,
		remedy: "Wait for corrected images, or try these again", command: "deploy NAME --pull --retry --rollback-on-failure"},
	{condition: v1alpha1.ConditionRestored, status: isTrue, reason: fault.ReasonBackupUnreadable, lasts: fault.EventDuration, severity: Note,
		remedy: "Update the project's images", command: "deploy NAME --pull --rollback-on-failure"},
	{condition: fault.ConditionRestartRequired, status: isTrue, severity: Note, remedy: "Restart the guest", command: "restart NAME"},
}

// Notes returns what only the status commands and the console show. A note changes no exit code, and is never notified.
func Notes(w *Workspace, now time.Time) (notes []Problem) {
	if w.GuestsAreElsewhere() {
		notes = append(notes, Problem{
			Subject: accounts, Reason: "GuestsElsewhere", Severity: Note, Message: "your guests belong to another installation, so their health is unknown here",
			Remedy: "If that installation was lost, recover its guests", Command: []string{"recover"},
		})
	}
	if w.lacksAccount() {
		notes = append(notes, Problem{
			Subject: accounts, Reason: v1alpha1.ReasonNoAccount, Severity: Note, Message: "there is no AtprotoRepo, so no record is read, and the health of your guests is unknown here",
			Remedy: "Create the AtprotoRepo of your account. If it existed before, the server's store has lost data, so restore its backup",
		})
	}
	for _, d := range w.Deployments {
		for _, g := range d.Guests(w.Contracts) {
			s := Subject{d.GuestName(g.Contract, false), d.Kind.Name, d.Name, g.Contract}
			if w.Partial && g.Current == nil && d.HasGuest(g.Contract) {
				notes = append(notes, Problem{
					Subject: s, Reason: ReasonUnreadable, Severity: Note, Message: "your role shows the guest's state and backups, but not the problems of its disk, memory, routes or account",
					Remedy: "To see those, ask for a role that may list the ComputeContracts and AtprotoRepos",
				})
			}
			if g.Current == nil || compute.Departing(g.Current) || compute.StoppedOrStopping(g.Current) {
				continue
			}
			for _, r := range noteRules {
				if note := s.firstMatch([]rule{r}, g.Current.Status.Conditions, now); note != nil {
					note.Message = printable.Excerpt(note.Message, maxMessage)
					notes = append(notes, *note)
				}
			}
		}
	}
	return notes
}
