package lifecycle

import (
	"slices"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// If a user edits a contract that has the replace policy OnChange, the contract temporarily has two
// ComputeContracts. The current one is listed in status.requests, and the new one in
// status.replacements. When the new guest is ready, the controller swaps the entries in a single
// status write, and releases the old ComputeContract. No further replacement starts until the old
// ComputeContract is deleted.

// exchanged swaps the contract's entries in status.requests and status.replacements. It does so if
// the replacement is ready, or if the current ComputeContract has ended. In the second case, the
// contract continues with the replacement instead of finishing. That is possible only until the
// status reports the contract as finished.
func (s step) exchanged() step {
	if s.other == nil || s.other.Superseded || s.entry == nil || s.entry.Superseded || s.want != wantRequested || !s.known || s.paused {
		return s
	}
	if s.moves() {
		if s.takesOver() {
			return s.swapped()
		}
		return s
	}
	c := s.Deployment.contract(s.name)
	ended := !s.matches(s.entry, s.found) || Finished(s.found)
	if c.Replace != v1alpha1.ReplaceOnChange || s.hasData() { // This replacement would not receive the data.
		return s
	}
	switch next := s.replacement; {
	case !s.matches(s.other, next):
		if !ended || next != nil || s.other.UID != "" {
			return s
		}
	case s.ready(next) && current(s.Deployment, c, next) && (ended || !current(s.Deployment, c, s.found)):
	case !ended || next.Spec.Release || next.Status.Phase == v1alpha1.ComputeReleased:
		return s
	}
	return s.swapped()
}

// swapped makes the replacement the contract's guest, and supersedes the previous guest.
func (s step) swapped() step {
	before := *s.entry
	before.Superseded = true
	s.entry, s.found, s.other, s.replacement = s.other, s.replacement, &before, s.found
	s.last = nil // the status described the old ComputeContract
	return s
}

// matches reports whether a ComputeContract belongs to an entry, even if its owner reference was removed.
func (s step) matches(r *v1alpha1.ContractRequest, cc *v1alpha1.ComputeContract) bool {
	return cc != nil && (s.Deployment.Owns(cc) && (r.UID == "" || r.UID == cc.UID) || r.UID == cc.UID && OwnerOf(cc) == nil)
}

// replace decides what to do with the contract's replacement. It runs after the decision about the
// current ComputeContract.
func (s step) replace(r *result) {
	c := s.Deployment.contract(s.name)
	r.replaced = r.stale && s.want == wantRequested && c.Replace == v1alpha1.ReplaceOnChange && s.Deployment.unrunnable(s.name) == ""
	switch {
	case s.other == nil:
		s.next(r)
	case s.moves() && s.want == wantRequested && r.live != nil && !r.entry.Superseded:
		s.move(r)
	default:
		s.followReplacement(r)
	}
}

// followReplacement creates, keeps or retires a replacement that is not part of a move.
func (s step) followReplacement(r *result) {
	c := s.Deployment.contract(s.name)
	cc, other := s.replacement, *s.other
	if s.paused && s.want == wantRequested && !other.Superseded {
		r.other = &other
		return
	}
	other.Superseded = other.Superseded || !r.replaced || s.hasData()
	if !s.matches(&other, cc) {
		if other.UID != "" || other.Superseded {
			return // the replacement was deleted or never created
		}
		r.other = &other
		if cc != nil {
			r.taken, r.requeue = true, true
			return
		}
		r.acts = append(r.acts, s.create(other.ComputeContract, ""))
		return
	}
	other.UID, r.other, r.replacement = cc.UID, &other, cc
	why := replacementFailure(cc)
	other.Superseded = other.Superseded || !current(s.Deployment, c, cc) || why != "" && Finished(cc) && s.due(cc)
	r.requeue = r.requeue || !other.Superseded && (why != "" || cc.Status.Phase == v1alpha1.ComputeHeld) || OwnerOf(cc) == nil
	switch {
	case other.Superseded:
		r.acts = append(r.acts, s.retire(cc)...)
	case why != "":
		r.replacementFailure = why
		if !Finished(cc) && !cc.Spec.Release {
			r.acts = append(r.acts, Action{Do: Release, Contract: s.name, Name: cc.Name, UID: cc.UID, Confirm: true})
		}
	}
}

// next starts a replacement by adding an entry to status.replacements. A later reconcile checks
// whether the new name is free. No replacement starts while the guest is being released, or while
// untracked ComputeContracts exist.
func (s step) next(r *result) {
	untracked := func(cc *v1alpha1.ComputeContract) bool {
		return cc.Labels[v1alpha1.LabelContract] == s.name && (r.entry == nil || cc.UID != r.entry.UID)
	}
	due := r.replaced
	if s.want == wantRequested && r.live != nil && !r.entry.Superseded && !departing(r.live) {
		if s.hasData() {
			due = s.readyToMove(r)
		} else if roleOf(r.live) != "" && !s.Deployment.withheld(s.name) {
			due = false // The guest's data is removed from its ComputeContract first.
		}
	}
	switch {
	case !due || s.found.Spec.Release || s.found.Status.Phase == v1alpha1.ComputeReleasing:
	case !s.Gate.Allowed:
		r.blocked = true
	case s.Deployment.withheld(s.name):
		r.withheld = true
	case s.canReplace && !slices.ContainsFunc(s.Untracked, untracked):
		r.other = &v1alpha1.ContractRequest{Contract: s.name, ComputeContract: NextName(s.Deployment, s.name, r.entry.ComputeContract)}
		if s.hasData() {
			r.move = moveAt(v1alpha1.ReasonWaitingForHost, "requesting the new guest")
		}
	}
}
