package problem

import (
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// SubjectOfContract returns the subject under which the problems of a ComputeContract are listed.
func (w *Workspace) SubjectOfContract(name string) Subject {
	for _, d := range w.Deployments {
		for _, r := range slices.Concat(d.Status.Requests, d.Status.Replacements) {
			if r.ComputeContract == name {
				return Subject{Kind: d.Kind.Name, Name: d.Name, Contract: r.Contract}
			}
		}
	}
	return Subject{Kind: view.ComputeContracts.Name, Name: name}
}

// Concerns reports whether two subjects are the same, or whether one is the other's deployment.
func (s Subject) Concerns(other Subject) bool {
	if s.Kind != other.Kind || s.Name != other.Name {
		return false
	}
	return s.Contract == "" || other.Contract == "" || s.Contract == other.Contract
}

// transitionalStates are the states in which a requested guest may not serve, although it has no problem yet.
var transitionalStates = []v1alpha1.GuestState{v1alpha1.GuestStarting, v1alpha1.GuestRestoring, v1alpha1.GuestMoving}

// InTransition describes the guests that are starting or moving. With subjects, it describes only those guests.
func (w *Workspace) InTransition(subjects []Subject) (lines []string) {
	for _, d := range w.Deployments {
		for _, g := range d.Status.States {
			s := Subject{d.GuestName(g.Contract, d.Kind != view.Infras), d.Kind.Name, d.Name, g.Contract}
			selected := len(subjects) == 0 || slices.ContainsFunc(subjects, s.Concerns)
			if selected && slices.Contains(transitionalStates, g.State) {
				lines = append(lines, printable.Line(strings.TrimSuffix(fmt.Sprintf("%s is still %s: %s", s.Object, g.State, g.Message), ": ")))
			}
		}
	}
	return lines
}
