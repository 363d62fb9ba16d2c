package lifecycle

import (
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// retryTaken is the requeue interval for problems such as a name collision. The controller has to
// poll, because it receives no watch event when such a problem is resolved.
const retryTaken = time.Minute

// Decision is the result of Decide.
type Decision struct {
	// AddFinalizer is true if the deployment's finalizer must be added before the status is
	// written. As soon as status.requests lists a ComputeContract, the controller may create that
	// ComputeContract. From then on, the finalizer must keep the deployment in place until the
	// ComputeContract is released.
	AddFinalizer bool
	// Status is the next status. It shares memory with the current one.
	Status v1alpha1.EphemeralInfraStatus
	// Changed is true if Status differs from the current status and must be written first.
	Changed bool
	// Actions are applied in order after the status is written.
	Actions []Action
	// RequeueAt is the time of the next reconcile. Zero means no requeue.
	RequeueAt time.Time

	mode mode
	// whole is the result of wholeHealth.
	whole *model.Health
	// results contains the decision about each contract.
	results []result
}

// Decide returns the next status and the actions for a deployment.
func Decide(o *Observed) Decision {
	d := o.Deployment
	if d.shownOnly() {
		return o.decideEnded()
	}
	o = o.recovered()
	decide := o.decide
	if o.displayOnly() {
		decide = o.decideDisplayOnly
	}
	out := decide()
	o.reportHold(&out)
	o.reportStates(&out)
	o.reportReady(&out)
	o.reportHealth(&out)
	out.Changed = !equality.Semantic.DeepEqual(out.Status, d.Status)
	return out
}

// decide takes the next step for each contract.
func (o *Observed) decide() Decision {
	d := o.Deployment
	m := modeOf(d)
	adopted, unwanted := adopt(o, m)
	results := o.steps(m, adopted)

	status := d.Status
	if reason := o.ends(m, results); reason != "" {
		at := metav1.NewTime(o.Now).Rfc3339Copy()
		status.EndedAt, status.EndReason = &at, reason
	}
	if m != modeDeleting && m != modeExpired && status.EndedAt != nil {
		o.storeOutcome(&status, results) // The release of the guests hides how far they had come.
		if m == modeLive {
			m, results = modeEnding, o.steps(modeEnding, adopted)
		}
	}
	status.ObservedGeneration = d.Generation
	status.Requests, status.Replacements, status.Contracts = nil, nil, nil
	for _, r := range results {
		if r.entry != nil {
			status.Requests = append(status.Requests, *r.entry)
		}
		if r.replacementEntry != nil {
			status.Replacements = append(status.Replacements, *r.replacementEntry)
		}
		if r.status != nil && validName(r.name) {
			status.Contracts = append(status.Contracts, admissible(*r.status))
		}
	}
	fit(status.Contracts)
	status.Guests, status.Data = guestsOf(results), d.dataStatus(results)
	status.Phase = deploymentPhase(m, status.Contracts)
	status.Losses = o.nextLosses(results)

	out := Decision{Status: status, mode: m, results: results}
	o.follow(&out, m, results, unwanted)
	out.Status.Conditions = o.conditions(m, results, &out)
	o.setContractsSupported(&out.Status.Conditions, m)
	out.whole = o.wholeHealth(m, results, &out.Status)
	return out
}

// ends returns the reason why a deployment must end now, or "" if the deployment
// continues.
func (o *Observed) ends(m mode, results []result) v1alpha1.EndReason {
	switch {
	case m != modeLive:
		return ""
	case overdue(o.Deployment, o.Now):
		return v1alpha1.EndedDeadline
	case !o.paused && complete(o.Deployment, results):
		return v1alpha1.EndedComplete
	}
	return ""
}

// follow adds the actions and the requeue time to a decision.
func (o *Observed) follow(out *Decision, m mode, results []result, unwanted []*v1alpha1.ComputeContract) {
	d := o.Deployment
	for _, r := range results {
		out.Actions = append(out.Actions, r.acts...)
	}
	for _, cc := range unwanted {
		out.Actions = append(out.Actions, retireOrphan(cc)...)
	}
	requests, held := len(out.Status.Requests)+len(out.Status.Replacements), slices.Contains(d.Finalizers, v1alpha1.FinalizerRelease)
	out.AddFinalizer = !held && m != modeDeleting && requests > 0
	noneLeft := o.Listed && len(o.Untracked) == 0 && requests == 0
	switch {
	case m == modeDeleting && noneLeft && held:
		out.Actions = append(out.Actions, Action{Do: RemoveFinalizer})
	case m == modeEnding && !slices.ContainsFunc(results, result.busy):
		if out.RequeueAt = retainUntil(d, &out.Status); !out.RequeueAt.After(o.Now) {
			out.RequeueAt, out.Actions = time.Time{}, append(out.Actions, Action{Do: End})
		}
	case m == modeLive && d.Kind == KindEphemeralInfra && d.Status.ExpiresAt != nil:
		out.RequeueAt = d.Status.ExpiresAt.Time
	}
	again := o.Now.Add(retryTaken)
	if slices.ContainsFunc(results, func(r result) bool { return r.requeue }) && (out.RequeueAt.IsZero() || again.Before(out.RequeueAt)) {
		out.RequeueAt = again
	}
	for _, r := range results {
		if at := o.userDataDeadline(r); at.After(o.Now) && (out.RequeueAt.IsZero() || at.Before(out.RequeueAt)) {
			out.RequeueAt = at
		}
	}
}

// steps makes a decision for each contract. It handles the declared contracts in order,
// and then the contracts that were removed from the spec.
func (o *Observed) steps(m mode, adopted []v1alpha1.ContractRequest) []result {
	d := o.Deployment
	entries := map[string]*v1alpha1.ContractRequest{}
	for i := range d.Status.Requests {
		entries[d.Status.Requests[i].Contract] = &d.Status.Requests[i]
	}
	for i := range adopted {
		entries[adopted[i].Contract] = &adopted[i]
	}
	var out []result
	room, aside := maxRequests-len(entries), maxRequests-len(d.Status.Replacements)
	for _, name := range d.names(entries) {
		s := step{Observed: o, mode: m, want: m.want(d.contract(name)), name: name, entry: entries[name], last: d.last(name)}
		s.canRequest = room > 0 || s.entry != nil
		if s.current, s.lookedUp = o.Found[name]; s.entry != nil && d.request(name) == nil {
			s.current, s.lookedUp = o.unnamed(s.entry.UID), true // just adopted
		}
		s.replacementEntry, s.replacement, s.canReplace = d.replacement(name), o.Replacements[name], aside > 0
		s.data = s.rememberData()
		losses := s.losses()
		s = s.exchanged()
		r := s.decide()
		r.data, r.losses = s.data, losses
		s.replace(&r)
		s.syncChecks(&r)
		s.syncStopByDefault(&r)
		s.notePublication(&r)
		s.syncData(&r)
		s.describeSuccessor(&r)
		s.syncPower(&r)
		s.storeBaselines(&r)
		if s.entry == nil && r.entry != nil {
			room--
		}
		if s.replacementEntry == nil && r.replacementEntry != nil {
			aside--
		}
		out = append(out, r)
	}
	return out
}

// names returns the name of every contract in the spec and the status.
func (d *Deployment) names(entries map[string]*v1alpha1.ContractRequest) []string {
	var declared, others []string
	for i := range d.Spec.Contracts {
		declared = append(declared, d.Spec.Contracts[i].Name)
	}
	note := func(name string) {
		if d.contract(name) == nil && !slices.Contains(others, name) {
			others = append(others, name)
		}
	}
	for name := range entries {
		note(name)
	}
	for i := range d.Status.Replacements {
		note(d.Status.Replacements[i].Contract)
	}
	for i := range d.Status.Contracts {
		note(d.Status.Contracts[i].Name)
	}
	slices.SortFunc(others, strings.Compare)
	return append(declared, others...)
}

func (o *Observed) unnamed(uid types.UID) *v1alpha1.ComputeContract {
	for _, cc := range o.Untracked {
		if cc.UID == uid {
			return cc
		}
	}
	return nil
}

// busy reports whether the contract may have an unfinished ComputeContract.
func (r result) busy() bool {
	switch {
	case r.replacementEntry != nil:
		return true
	case r.entry == nil:
		return false
	case r.entry.Superseded && r.notDeleted():
		return true
	}
	return r.status != nil && !terminal(r.status.Phase)
}

// notDeleted reports whether the result has no Delete action. For a superseded ComputeContract,
// this means that the ComputeContract is not yet ready for deletion.
func (r result) notDeleted() bool {
	return !slices.ContainsFunc(r.acts, func(a Action) bool { return a.Do == Delete })
}
