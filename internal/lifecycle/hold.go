package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A deployment is on hold while its store and its repository disagree. The storage layer detects a
// repository that was rolled back. This file detects a store that is older than the repository.
//
// A guest is called unknown if it is missing from the store. The status always represents such a
// guest in the same way: the contract has an active phase, but no entry in status.requests.
// Adopting the guest adds the entry, and staging the contract resets the phase.

// recheckHold is how often the awards of a deployment on hold are read again if no event triggers a
// reconcile.
const recheckHold = time.Hour

// These messages are published in the record.
const (
	messageUnknownGuest = "the executor has no stored state for this contract's guest"
	messageAlreadyRan   = "the repository shows that this contract has already run"
	messageOnHold       = "the deployment is on hold"
	messageUnchecked    = "the executor claim and the awards in the repository could not be checked"
)

func otherExecutor(repo string) Verdict {
	return Verdict{
		Reason:  v1alpha1.ReasonOtherExecutor,
		Message: "another installation runs this account's deployments; to run them here, use `kubectl infra takeover " + repo + "`",
	}
}

// EvidenceQuery returns the repository query that must run before a decision can be carried out. It
// returns nil if no query is required. The caller passes a preliminary decision, which it gets by
// calling Decide with a nil Observed.Evidence.
func EvidenceQuery(o *Observed, decision *Decision) *recovery.Query {
	d := o.Deployment
	if !o.Gate.Claimed || d.Status.Record == nil || d.DeletionTimestamp != nil {
		return nil
	}
	claim := decision.starts(d)
	held := func(conditions []metav1.Condition) bool { return holdReason(conditions) == v1alpha1.ReasonUnknownGuest }
	endsWithoutGuests := d.Status.EndedAt == nil && decision.Status.EndedAt != nil && !o.managesGuests()
	if !claim && !endsWithoutGuests && !held(d.Status.Conditions) && !held(decision.Status.Conditions) {
		return nil
	}
	return &recovery.Query{Claim: claim, Record: d.Status.Record.URI}
}

// starts reports whether the decision requests or replaces a guest.
func (decision *Decision) starts(d *Deployment) bool {
	for _, next := range decision.Status.Requests {
		last := d.request(next.Contract)
		if modeOf(d).want(d.contract(next.Contract)) == wantRequested &&
			(last == nil || last.ComputeContract != next.ComputeContract || last.Superseded != next.Superseded) {
			return true
		}
	}
	return slices.ContainsFunc(decision.Status.Replacements, func(r v1alpha1.ContractRequest) bool { return d.replacement(r.Contract) == nil }) ||
		slices.ContainsFunc(decision.Actions, func(a Action) bool { return a.Do == Create || a.endsStandby() })
}

// endsStandby reports whether an action releases the new guest of a move. If the store was restored
// from a backup, that guest may have taken over long ago.
func (a *Action) endsStandby() bool {
	releases := a.Do == SetData && a.Edited.Spec.Release
	return releases && compute.Role(a.Seen) == v1alpha1.DataStandby && a.Seen.Status.Receipt != nil
}

func holdReason(conditions []metav1.Condition) string {
	if c := meta.FindStatusCondition(conditions, v1alpha1.ConditionOnHold); c != nil && c.Status == metav1.ConditionTrue {
		return c.Reason
	}
	return ""
}

// heldByStorage reports whether the storage layer has put the deployment on hold, because the
// stored declaration differs from the declaration in the record.
func heldByStorage(conditions []metav1.Condition) bool {
	reason := holdReason(conditions)
	return reason == v1alpha1.ReasonRepositoryRolledBack || reason == v1alpha1.ReasonChangedWhileObserveOnly
}

// divergence returns the reason in the Diverged condition of a finished ComputeContract, or "" if
// there is no such condition.
func divergence(cc *v1alpha1.ComputeContract) string {
	if cc == nil || !Finished(cc) || !meta.IsStatusConditionTrue(cc.Status.Conditions, v1alpha1.ConditionDiverged) {
		return ""
	}
	return meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionDiverged).Reason
}

// recovered returns a copy of o with an updated deployment status. That status includes adopted
// guests, and reflects the evidence from the repository. If the deployment is on hold, the copy's
// Gate allows no requests.
func (o Observed) recovered() *Observed {
	d := *o.Deployment
	d.Status.Requests, d.Status.Replacements, d.Status.Contracts = slices.Clone(d.Status.Requests), slices.Clone(d.Status.Replacements), slices.Clone(d.Status.Contracts)
	o.Deployment, o.Found = &d, maps.Clone(o.Found)
	if o.Evidence != nil && o.Evidence.OtherExecutor {
		o.Gate = otherExecutor(d.Spec.Record.RepoRef.Name)
	}
	if modeOf(&d) != modeLive {
		return &o
	}
	for i := range d.Spec.Contracts {
		c := &d.Spec.Contracts[i]
		want := modeLive.want(c)
		if want == wantRequested {
			o.dropDiverged(c.Name)
			o.makeRoomForAdopted(c.Name)
			o.applyAwards(c)
		}
		if want != wantStaged && !o.observer() && o.hasUnknownGuest(c.Name) {
			o.unknown = append(o.unknown, c.Name)
		}
	}
	o.paused = true
	switch {
	case o.onHold() && o.Gate.Allowed:
		o.Gate = Verdict{Reason: v1alpha1.ConditionOnHold, Message: messageOnHold}
	case o.EvidenceErr != nil:
		o.Gate = Verdict{Reason: v1alpha1.ReasonRepositoryUnchecked, Message: messageUnchecked}
	default:
		o.paused = o.onHold() || o.replacementReleased()
	}
	return &o
}

func (o *Observed) observer() bool { return o.Gate.Reason == v1alpha1.ReasonOtherExecutor }

func (o *Observed) onHold() bool {
	return len(o.unknown) > 0 || heldByStorage(o.Deployment.Status.Conditions)
}

// reset removes a contract's entry from status.requests, and replaces the contract's status. If the
// given status is nil, the contract's status is removed.
func (o *Observed) reset(contract string, status *v1alpha1.ContractStatus) {
	s := &o.Deployment.Status
	s.Requests = slices.DeleteFunc(s.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract })
	s.Contracts = slices.DeleteFunc(s.Contracts, func(c v1alpha1.ContractStatus) bool { return c.Name == contract })
	if status != nil {
		s.Contracts = append(s.Contracts, admissible(*status))
	}
	s.Phase = deploymentPhase(modeLive, s.Contracts)
	o.Deployment.setDoubt(contract, "")
	delete(o.Found, contract)
}

// dropDiverged stops tracking a contract's ComputeContract if the requester has abandoned it and
// set its Diverged condition.
func (o *Observed) dropDiverged(contract string) {
	d, cc := o.Deployment, o.Found[contract]
	entry, reason := d.request(contract), divergence(cc)
	if !inEffect(entry) || reason == "" || !d.Owns(cc) {
		return
	}
	switch next := d.replacement(contract); {
	case inEffect(next):
		// The store was restored from a backup, and a replacement was in progress at the time of
		// that backup. The new guest has since taken over from the old one, so track the new guest.
		o.reset(contract, nil)
		d.Status.Requests, o.Found[contract] = append(d.Status.Requests, *next), o.Replacements[contract]
		d.Status.Replacements = slices.DeleteFunc(d.Status.Replacements, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract })
		o.dropDiverged(contract)
	case reason == v1alpha1.ReasonOtherExecutor && !o.observer():
		entry.Superseded = true // This installation is the executor again. Delete the ComputeContract, because the next request needs its name.
	case reason == v1alpha1.ReasonOtherExecutor:
		o.reset(contract, nil)
	default:
		o.reset(contract, divergedStatus(contract, reason))
		if reason == recovery.ReasonRecordHidden {
			d.setDoubt(contract, v1alpha1.DoubtRecordHidden)
		}
	}
}

// unaccounted reports whether a contract has no ComputeContract, not counting replacements and
// diverged ComputeContracts.
func (o *Observed) unaccounted(contract string) bool {
	entry := o.Deployment.request(contract)
	return (entry == nil || entry.UID == "") && !slices.ContainsFunc(o.known(), func(cc *v1alpha1.ComputeContract) bool {
		return cc.Labels[v1alpha1.LabelContract] == contract && cc != o.Replacements[contract]
	})
}

// known returns the deployment's observed ComputeContracts that have not diverged.
func (o *Observed) known() []*v1alpha1.ComputeContract {
	all := slices.Concat(o.Untracked, slices.Collect(maps.Values(o.Found)), slices.Collect(maps.Values(o.Replacements)))
	return slices.DeleteFunc(all, func(cc *v1alpha1.ComputeContract) bool {
		ours := cc != nil && (o.Deployment.Owns(cc) || o.Deployment.Tracks(cc))
		return !ours || divergence(cc) != ""
	})
}

// awardsOf searches the evidence for two of a contract's awards. The first result is a live award
// that belongs to no ComputeContract. The second result is the newest award that has an outcome. It
// must belong to the contract's current request, not to an earlier request. Either result can be
// nil.
func (o *Observed) awardsOf(contract string) (unknown, finished *recovery.Award) {
	if o.Evidence == nil || o.observer() {
		return nil, nil
	}
	status := &o.Deployment.Status
	for i := range o.Evidence.Awards {
		award := &o.Evidence.Awards[i]
		uid, _ := recovery.ParseKey(award.Key)
		switch {
		case !award.For(status.Record.URI, contract):
		case award.Outcome != "" && award.Subject.Rev >= status.RequestedSince[contract]:
			finished = award
		case award.Live() && !slices.ContainsFunc(o.known(), func(cc *v1alpha1.ComputeContract) bool {
			return types.UID(cmp.Or(cc.Status.AuthorityID, string(cc.UID))) == uid
		}):
			unknown = award
		}
	}
	return unknown, finished
}

// applyAwards derives a contract's status from the awards in the repository, if the contract has no
// ComputeContract.
func (o *Observed) applyAwards(c *v1alpha1.Contract) {
	last := o.Deployment.lastPhase(c.Name)
	if o.Evidence == nil || terminal(last) || !o.unaccounted(c.Name) {
		return
	}
	show := func(award *recovery.Award, phase v1alpha1.ContractPhase, message string) {
		o.reset(c.Name, &v1alpha1.ContractStatus{Name: c.Name, Phase: phase, Winner: award.Bidder, Message: message})
	}
	switch unknown, finished := o.awardsOf(c.Name); {
	case unknown != nil && last != v1alpha1.ContractPhaseDeployed:
		show(unknown, v1alpha1.ContractPhaseDeployed, messageUnknownGuest)
	case unknown != nil || finished == nil:
	case finished.Outcome != recovery.OutcomeFailed:
		show(finished, v1alpha1.ContractPhaseReleased, messageAlreadyRan)
	case !renews(c, v1alpha1.ContractPhaseFailed):
		show(finished, v1alpha1.ContractPhaseFailed, messageAlreadyRan)
	}
}

func (o *Observed) hasUnknownGuest(contract string) bool {
	unknown, _ := o.awardsOf(contract)
	lacksEntry := o.Deployment.request(contract) == nil && active(o.Deployment.lastPhase(contract))
	return unknown != nil || lacksEntry && o.unaccounted(contract)
}

// replacementReleased reports whether the repository shows a replacement guest or the old guest of a
// move as released, while the store shows it as running. The requester will soon detect this mismatch
// too.
func (o *Observed) replacementReleased() bool {
	if o.Evidence == nil {
		return false
	}
	var guests []*v1alpha1.ComputeContract
	for contract, next := range o.Replacements {
		if guests = append(guests, next); compute.Role(next) == v1alpha1.DataStandby {
			guests = append(guests, o.Found[contract])
		}
	}
	for _, cc := range guests {
		running := cc != nil && compute.Held(cc) && cc.Status.Attempt != nil
		if running && slices.ContainsFunc(o.Evidence.Awards, func(a recovery.Award) bool { return a.Released && a.Key == recovery.KeyOf(cc.Status.Attempt) }) {
			return true
		}
	}
	return false
}

// displayOnly reports whether the deployment manages no guests, and only displays a status that
// another writer has published.
func (o *Observed) displayOnly() bool {
	d := o.Deployment
	if modeOf(d) != modeLive || o.managesGuests() {
		return false
	}
	return o.observer() || o.mayBeForeignJob() || len(o.unknown) > 0 && !overdue(d, o.Now)
}

func (o *Observed) managesGuests() bool {
	return len(o.Deployment.Status.Requests)+len(o.Deployment.Status.Replacements)+len(o.Untracked) > 0
}

// mayBeForeignJob reports whether other software may run an EphemeralInfra, even after a takeover. Only that software
// can end its guests, and it needs the record for that.
func (o *Observed) mayBeForeignJob() bool {
	if o.EvidenceErr != nil {
		return overdue(o.Deployment, o.Now)
	}
	return o.Evidence != nil && o.Evidence.ForeignJob
}

// decideDisplayOnly sets the conditions, and keeps the status of the contracts, so that the record's
// status is not overwritten. The exception is a staged contract that no other executor runs.
func (o *Observed) decideDisplayOnly() Decision {
	if !o.observer() && !o.mayBeForeignJob() {
		o.resetStaged()
	}
	d := o.Deployment
	results := o.displayedResults()
	out := Decision{Status: d.Status, results: results}
	out.Status.ObservedGeneration, out.Status.Guests = d.Generation, nil
	out.Status.Conditions = o.conditions(modeLive, results, &out)
	out.whole = o.wholeHealth(modeLive, results, &out.Status)
	switch {
	case d.Status.ExpiresAt == nil || o.observer():
	case overdue(d, o.Now):
		out.RequeueAt = o.Now.Add(recheckHold)
	default:
		out.RequeueAt = d.Status.ExpiresAt.Time
	}
	return out
}

// resetStaged resets the phase of the contracts that were staged, although another contract keeps the
// deployment on hold. A user can therefore stage and request one contract at a time.
func (o *Observed) resetStaged() {
	d := o.Deployment
	for i := range d.Spec.Contracts {
		c := &d.Spec.Contracts[i]
		last := d.lastPhase(c.Name)
		if modeLive.want(c) == wantStaged && (active(last) || terminal(last)) {
			o.reset(c.Name, &v1alpha1.ContractStatus{Name: c.Name, Phase: v1alpha1.ContractPhaseStaged})
		}
	}
}

// displayedResults returns the results of a deployment whose contracts keep their status.
func (o *Observed) displayedResults() (results []result) {
	d := o.Deployment
	for i := range d.Spec.Contracts {
		c := &d.Spec.Contracts[i]
		r := result{name: c.Name, status: d.last(c.Name), blocked: modeLive.want(c) == wantRequested, doubt: d.doubt(c.Name)}
		if o.observer() { // The status comes from the record.
			r.doubt = storedDoubt(r.status)
		}
		results = append(results, r)
	}
	return results
}

// reportHold sets or removes the condition OnHold, unless the storage layer has set it.
func (o *Observed) reportHold(out *Decision) {
	d := o.Deployment
	switch {
	case heldByStorage(out.Status.Conditions):
	case len(o.unknown) == 0:
		meta.RemoveStatusCondition(&out.Status.Conditions, v1alpha1.ConditionOnHold)
	default:
		object := strings.ToLower(d.Kind) + "/" + d.Name
		message := fmt.Sprintf("the repository shows guests that this installation does not manage: %s. "+
			"Run `kubectl infra adopt %s CONTRACT` to use a guest again. If `kubectl infra orphans` lists none, "+
			"run `kubectl infra stage %s CONTRACT` to forget it, and then request the contract again",
			joinNames(slices.Clone(o.unknown)), object, object)
		meta.SetStatusCondition(&out.Status.Conditions, condition(v1alpha1.ConditionOnHold, true, v1alpha1.ReasonUnknownGuest, cmp.Or(hiddenRecordRemedy(d), message), d.Generation, o.Now))
		if at := o.Now.Add(recheckHold); out.RequeueAt.IsZero() || at.Before(out.RequeueAt) {
			out.RequeueAt = at
		}
	}
}
