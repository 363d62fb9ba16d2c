package lifecycle

import (
	"cmp"
	"slices"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// If a user edits a contract that has the replace policy OnChange, the contract temporarily has two
// ComputeContracts. The current one is listed in status.requests, and the new one in
// status.replacements. When the new guest is ready, the controller swaps the entries in a single
// status write, and releases the old ComputeContract. No further replacement starts until the old
// ComputeContract is deleted.

// exchanged swaps the contract's entries in status.requests and status.replacements if the
// replacement takes over.
func (s step) exchanged() step {
	switch {
	case !inEffect(s.entry) || !inEffect(s.replacementEntry):
	case s.want != wantRequested || !s.lookedUp || s.paused:
	case s.moves() && s.moveCompletes(), !s.moves() && s.replacementCompletes():
		return s.swapped()
	case s.moves() && s.endsFirst():
		// If an earlier successor never worked, an abort still returns to the last guest that did.
		s.data.Previous = cmp.Or(s.data.Previous, s.asPrevious())
		return s.swapped()
	}
	return s
}

// replacementCompletes reports whether a replacement without data takes over. It does so if it is
// ready, or if the current ComputeContract has ended. In the second case, the contract continues with
// the replacement instead of finishing. That is possible only until the status reports the contract
// as finished.
func (s step) replacementCompletes() bool {
	c, next := s.Deployment.contract(s.name), s.replacement
	switch {
	case c.Replace != v1alpha1.ReplaceOnChange || s.hasData(): // This replacement would not receive the data.
		return false
	case !s.matches(s.replacementEntry, next):
		return s.currentEnded() && s.replacementUncreated()
	case s.ready(next) && upToDate(s.Deployment, c, next):
		return s.currentEnded() || !upToDate(s.Deployment, c, s.current)
	}
	return s.currentEnded() && !releaseUnderway(next)
}

func (s step) currentEnded() bool { return !s.matches(s.entry, s.current) || Finished(s.current) }

func (s step) replacementUncreated() bool {
	return s.replacement == nil && s.replacementEntry.UID == ""
}

// releaseUnderway reports whether a guest ends or has ended for another reason than a failure.
func releaseUnderway(cc *v1alpha1.ComputeContract) bool {
	return cc.Spec.Release || cc.Status.Phase == v1alpha1.ComputeReleased
}

// swapped makes the replacement the contract's guest, and supersedes the previous guest.
func (s step) swapped() step {
	before := *s.entry
	before.Superseded = true
	s.entry, s.current, s.replacementEntry, s.replacement = s.replacementEntry, s.replacement, &before, s.current
	s.last = nil // the status described the old ComputeContract
	return s
}

// matches reports whether a ComputeContract belongs to an entry, even if its owner reference was removed.
func (s step) matches(r *v1alpha1.ContractRequest, cc *v1alpha1.ComputeContract) bool {
	switch {
	case cc == nil:
		return false
	case s.Deployment.Owns(cc):
		return r.UID == "" || r.UID == cc.UID
	}
	return r.UID == cc.UID && OwnerOf(cc) == nil
}

// replace decides what to do with the contract's replacement. It runs after the decision about the
// current ComputeContract.
func (s step) replace(r *result) {
	r.replaced = s.replacesOnChange(r)
	switch {
	case s.replacementEntry == nil:
		s.next(r)
	case s.moves() && s.keepsGuest(r):
		s.move(r)
	default:
		s.followReplacement(r)
	}
}

// stale reports whether the contract has changed in a way that only a new guest can apply.
func (s step) stale(cc *v1alpha1.ComputeContract) bool {
	c := s.Deployment.contract(s.name)
	if c == nil {
		return false
	}
	// Only a guest that cannot take new keys is outdated by them. Another fulfiller delivers none, but that replaces no guest.
	delivered := cc.Status.Attempt != nil || compute.Adopted(cc) || c.Replace == v1alpha1.ReplaceOnChange
	takesKeys := delivered && compute.Placed(cc) && !Finished(cc)
	current := upToDate(s.Deployment, c, cc) || takesKeys && upToDateExceptKeys(s.Deployment, c, cc)
	return !current || s.needsRollback(cc)
}

func (s step) replacesOnChange(r *result) bool {
	return r.stale && s.runnable() && s.Deployment.contract(s.name).Replace == v1alpha1.ReplaceOnChange
}

// followReplacement creates, keeps or retires a replacement that is not part of a move.
func (s step) followReplacement(r *result) {
	c := s.Deployment.contract(s.name)
	cc, entry := s.replacement, *s.replacementEntry
	if s.paused && s.want == wantRequested && !entry.Superseded {
		r.replacementEntry = &entry
		return
	}
	entry.Superseded = entry.Superseded || !r.replaced || s.hasData()
	if !s.matches(&entry, cc) {
		if entry.UID != "" || entry.Superseded || s.Deployment.connectionsWithheld(s.name) {
			return // the replacement was deleted or never created
		}
		r.replacementEntry = &entry
		if cc != nil {
			r.taken, r.requeue = true, true
			return
		}
		r.acts = append(r.acts, s.create(entry.ComputeContract, ""))
		return
	}
	entry.UID, r.replacementEntry, r.replacement = cc.UID, &entry, cc
	why := replacementFailure(cc)
	retryDue := why != "" && Finished(cc) && s.due(cc)
	entry.Superseded = entry.Superseded || !upToDate(s.Deployment, c, cc) || retryDue
	hasTimeout := !entry.Superseded && (why != "" || compute.Held(cc))
	r.requeue = r.requeue || hasTimeout || OwnerOf(cc) == nil
	switch {
	case entry.Superseded:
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
	if s.keepsGuest(r) && !compute.Departing(r.current) {
		if s.hasData() {
			due = s.readyToMove(r)
		} else if compute.Role(r.current) != "" && !s.Deployment.withheld(s.name) {
			due = false // The guest's data is removed from its ComputeContract first.
		}
	}
	switch {
	case !due || s.current.Spec.Release || s.current.Status.Phase == v1alpha1.ComputeReleasing:
	case !s.Gate.Allowed:
		r.blocked = true
	case s.Deployment.withheld(s.name):
		r.withheld = true
	case s.canReplace && !slices.ContainsFunc(s.Untracked, untracked):
		r.replacementEntry = &v1alpha1.ContractRequest{Contract: s.name, ComputeContract: NextName(s.Deployment, s.name, r.entry.ComputeContract)}
		if s.hasData() {
			r.move = moveAt(v1alpha1.ReasonWaitingForHost, "requesting the new guest")
		}
	}
}
