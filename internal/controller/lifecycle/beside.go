package lifecycle

import (
	"slices"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A contract that is declared otherwise and says OnChange has two ComputeContracts for a while:
// its own, which status.requests names, and one beside, which status.replacements does. That is
// the next one first. Once it is ready they change places in one status write, and the one of
// before goes. There is no third until the one beside is gone.

// exchanged is the step with both in each other's place, where the next one is ready or the
// contract's own has ended. An end that nobody has recorded is none: the contract goes on.
func (s step) exchanged() step {
	if s.other == nil || s.other.Superseded || s.entry == nil || s.entry.Superseded || s.want != wantRequested || !s.known || s.paused {
		return s
	}
	c := s.Deployment.contract(s.name)
	if c.Replace != v1alpha1.ReplaceOnChange {
		return s
	}
	ended := !s.stands(s.entry, s.found) || Finished(s.found)
	switch next := s.beside; {
	case !s.stands(s.other, next):
		if !ended || next != nil || s.other.UID != "" {
			return s
		}
	case s.ready(next) && current(s.Deployment, c, next) && (ended || !current(s.Deployment, c, s.found)):
	case !ended || next.Spec.Release || next.Status.Phase == v1alpha1.ComputeReleased:
		return s
	}
	before := *s.entry
	before.Superseded = true
	s.entry, s.found, s.other, s.beside = s.other, s.beside, &before, s.found
	s.last = nil // it told of the other
	return s
}

// stands tells whether a ComputeContract is that of an entry. One that was orphaned still is.
func (s step) stands(r *v1alpha1.ContractRequest, cc *v1alpha1.ComputeContract) bool {
	return cc != nil && (s.Deployment.Owns(cc) && (r.UID == "" || r.UID == cc.UID) || r.UID == cc.UID && OwnerOf(cc) == nil)
}

// replace decides on the ComputeContract beside that of a contract, once that is decided on.
func (s step) replace(r *result) {
	c := s.Deployment.contract(s.name)
	r.replaced = r.stale && s.want == wantRequested && c.Replace == v1alpha1.ReplaceOnChange && s.Deployment.unrunnable(s.name) == ""
	if s.other == nil {
		s.next(r)
		return
	}
	cc, other := s.beside, *s.other
	if s.paused && s.want == wantRequested && !other.Superseded {
		r.other = &other
		return
	}
	other.Superseded = other.Superseded || !r.replaced
	if !s.stands(&other, cc) {
		if other.UID != "" || other.Superseded {
			return // it is gone, or never came
		}
		r.other = &other
		if cc != nil {
			r.taken, r.again = true, true
			return
		}
		r.acts = append(r.acts, s.create(other.ComputeContract))
		return
	}
	other.UID, r.other, r.beside = cc.UID, &other, cc
	why := spoiled(cc)
	other.Superseded = other.Superseded || !current(s.Deployment, c, cc) || why != "" && Finished(cc) && s.due(cc)
	r.again = r.again || !other.Superseded && (why != "" || cc.Status.Phase == v1alpha1.ComputeHeld) || OwnerOf(cc) == nil
	switch {
	case other.Superseded:
		r.acts = append(r.acts, s.giveBack(cc)...)
	case why != "":
		r.spoiled = why
		if !Finished(cc) && !cc.Spec.Release {
			r.acts = append(r.acts, Action{Do: Release, Contract: s.name, Name: cc.Name, UID: cc.UID, Confirm: true})
		}
	}
}

// next begins a replacement: its entry is written before anybody looks whether its name is
// free. What ends already isn't replaced, and what nobody knew of has to go first.
func (s step) next(r *result) {
	stray := func(cc *v1alpha1.ComputeContract) bool {
		return cc.Labels[v1alpha1.LabelContract] == s.name && (r.entry == nil || cc.UID != r.entry.UID)
	}
	switch {
	case !r.replaced || s.found.Spec.Release || s.found.Status.Phase == v1alpha1.ComputeReleasing:
	case !s.Gate.Allowed:
		r.blocked = true
	case s.Deployment.withheld(s.name):
		r.withheld = true
	case s.aside && !slices.ContainsFunc(s.Unnamed, stray):
		r.other = &v1alpha1.ContractRequest{Contract: s.name, ComputeContract: NextName(s.Deployment, s.name, r.entry.ComputeContract)}
	}
}
