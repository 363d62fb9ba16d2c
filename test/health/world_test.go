package health

import (
	"encoding/json"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/controller/hosting/decision"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// world holds the object under test. If that object is a deployment, world also holds its
// ComputeContracts.
type world struct {
	api
	object runtime.Object
	// contracts lists the ComputeContracts, oldest first.
	contracts []*v1alpha1.ComputeContract
	// repo is the deployment's AtprotoRepo, or nil.
	repo *v1alpha1.AtprotoRepo
	// If refusal is not empty, the API refuses to create ComputeContracts and gives this reason.
	refusal string
}

// step is one event in the history of an object.
type step = func(*world)

func created(obj runtime.Object) step {
	return func(w *world) {
		w.object = obj.DeepCopyObject()
		w.object.(metav1.Object).SetName("web")
		w.create(w.object)
		if cc, ok := w.object.(*v1alpha1.ComputeContract); ok {
			w.contracts = append(w.contracts, cc)
		}
	}
}

// edited applies a change to the object through the API.
func edited[T runtime.Object](change func(T)) step {
	return func(w *world) { w.update(w.object, func() { change(w.object.(T)) }) }
}

func deleted(w *world) {
	w.object.(metav1.Object).SetDeletionTimestamp(new(metav1.NewTime(w.clock.Now())))
}

func after(d time.Duration) step { return func(w *world) { w.clock.Step(d) } }

// deployment returns the object as a lifecycle.Deployment. The result shares its contracts with the
// object, so changing them also changes the object.
func (w *world) deployment() *lifecycle.Deployment {
	if o, ok := w.object.(*v1alpha1.Infra); ok {
		return lifecycle.FromInfra(o)
	}
	return lifecycle.FromEphemeralInfra(w.object.(*v1alpha1.EphemeralInfra))
}

func (w *world) setStatus(s v1alpha1.EphemeralInfraStatus) {
	if o, ok := w.object.(*v1alpha1.Infra); ok {
		o.Status = s.InfraStatus
	} else {
		w.object.(*v1alpha1.EphemeralInfra).Status = s
	}
}

// stored returns a step that changes the status directly, as the storage layer does. It bypasses
// the strategies.
func stored(change func(*v1alpha1.EphemeralInfraStatus)) step {
	return func(w *world) {
		s := w.deployment().Status
		change(&s)
		w.setStatus(s)
	}
}

func contractEdited(change func(*v1alpha1.Contract)) step {
	return func(w *world) { w.update(w.object, func() { change(&w.deployment().Spec.Contracts[0]) }) }
}

func (w *world) find(name string) *v1alpha1.ComputeContract {
	if i := slices.IndexFunc(w.contracts, func(cc *v1alpha1.ComputeContract) bool { return cc.Name == name }); i >= 0 {
		return w.contracts[i]
	}
	return nil
}

// reconciled is a step that runs the deployment controller until the controller has nothing left to
// write.
func reconciled(w *world) {
	for range 20 {
		if !w.reconcileOnce() {
			return
		}
	}
	w.t.Fatalf("the controller keeps writing: %+v", w.deployment().Status)
}

func reconciledOnce(w *world) { w.reconcileOnce() }

func (w *world) reconcileOnce() (wrote bool) {
	d := w.deployment()
	o := &lifecycle.Observed{
		Deployment: d, Now: w.clock.Now(), Listed: true, Gate: lifecycle.Gate(d, lifecycle.WorkspaceStatic, w.repo, nil),
		Found: map[string]*v1alpha1.ComputeContract{}, Replacements: map[string]*v1alpha1.ComputeContract{},
	}
	for _, l := range lifecycle.Lookups(d, o.Gate) {
		if l.Replacement {
			o.Replacements[l.Contract] = w.find(l.Name)
		} else {
			o.Found[l.Contract] = w.find(l.Name)
		}
	}
	next := lifecycle.Decide(o)
	if wrote = next.Changed; wrote {
		w.updateStatus(w.object, func() { w.setStatus(next.Status) })
	}
	for i := range next.Actions {
		wrote = w.apply(&next.Actions[i]) || wrote
	}
	return wrote
}

func (w *world) apply(a *lifecycle.Action) (wrote bool) {
	switch cc := w.find(a.Name); {
	case a.Do == lifecycle.Create && w.refusal != "":
		refusals := []lifecycle.Refusal{{Do: a.Do, Contract: a.Contract, Reason: w.refusal, Text: "not this one"}}
		status, changed := lifecycle.Refuse(w.deployment(), refusals, w.clock.Now())
		w.updateStatus(w.object, func() { w.setStatus(status) })
		return changed
	case a.Do == lifecycle.Create:
		applied, err := lifecycle.ApplyConfiguration(w.deployment(), a, false)
		must(w.t, err)
		manifest, err := json.Marshal(applied)
		must(w.t, err)
		cc = &v1alpha1.ComputeContract{}
		must(w.t, json.Unmarshal(manifest, cc))
		w.create(cc)
		w.contracts = append(w.contracts, cc)
	case a.Do == lifecycle.Release:
		w.update(cc, func() { cc.Spec.Release = true })
	case a.Do == lifecycle.SetPower:
		w.update(cc, func() { cc.Spec.SetPower(a.Power) })
	case a.Do == lifecycle.Delete:
		w.contracts = slices.DeleteFunc(w.contracts, func(other *v1alpha1.ComputeContract) bool { return other == cc })
	default:
		return false
	}
	return true
}

// fulfilled returns a step that changes the status of the newest ComputeContract. If the object
// under test is a deployment, the step then reconciles it.
func fulfilled(change func(*world, *v1alpha1.ComputeContract)) step {
	return func(w *world) {
		cc := w.contracts[len(w.contracts)-1]
		w.updateStatus(cc, func() { change(w, cc) })
		if w.object != cc {
			reconciled(w)
		}
	}
}

// requesterSees returns a step that runs the requester's decision function with the given
// observation. The step assumes that the requester has already accepted the contract's receipt.
func requesterSees(seen requester.Observed) step {
	return fulfilled(func(w *world, cc *v1alpha1.ComputeContract) {
		if s, now := &cc.Status, metav1.NewTime(w.clock.Now()); s.Attempt == nil {
			s.Attempt = &v1alpha1.ContractAttempt{Bid: &v1alpha1.RecordReference{}, StartedAt: now, AwardedAt: &now}
			s.Phase, s.Receipt = v1alpha1.ComputeRequesting, &v1alpha1.ContractReceipt{}
		}
		o := seen
		o.Contract, o.Now = cc, w.clock.Now()
		if next := requester.Decide(&requester.Rules{}, &o).Status; next != nil {
			cc.Status = *next
		}
	})
}

var (
	userDataRuns   = requesterSees(requester.Observed{Guest: &guest.Status{Phase: guest.Running}})
	userDataDone   = requesterSees(requester.Observed{Guest: &guest.Status{Phase: guest.Done}})
	userDataFailed = requesterSees(requester.Observed{Guest: &guest.Status{Phase: guest.Failed, Message: "exit code 3"}})
	secretMissing  = requesterSees(requester.Observed{GuestErr: requester.ErrNoSecret})
	unreachable    = requesterSees(requester.Observed{Reachable: new(false)})
	requesterIdles = requesterSees(requester.Observed{})
)

func finished(phase v1alpha1.ComputeContractPhase, message string) step {
	return fulfilled(func(_ *world, cc *v1alpha1.ComputeContract) {
		cc.Status.Phase, cc.Status.Message, cc.Status.ObservedGeneration = phase, message, cc.Generation
	})
}

func condition(kind string, status metav1.ConditionStatus, reason, message string) metav1.Condition {
	return metav1.Condition{Type: kind, Status: status, Reason: reason, Message: message, LastTransitionTime: metav1.Now()}
}

// guestReports returns a step that sets the given conditions on the newest ComputeContract.
func guestReports(conditions ...metav1.Condition) step {
	return fulfilled(func(_ *world, cc *v1alpha1.ComputeContract) {
		cc.Status.ObservedGeneration = cc.Generation
		for _, c := range conditions {
			c.ObservedGeneration = cc.Generation
			meta.SetStatusCondition(&cc.Status.Conditions, c)
		}
	})
}

// reports returns a step that writes conditions to an AtprotoRepo, a collection or a ComputeOffer,
// as their controllers do.
func reports(conditions ...metav1.Condition) step {
	return func(w *world) {
		status, err := json.Marshal(map[string]any{"status": map[string]any{
			"conditions": conditions, "observedGeneration": w.object.(metav1.Object).GetGeneration(),
		}})
		must(w.t, err)
		w.updateStatus(w.object, func() { must(w.t, json.Unmarshal(status, w.object)) })
	}
}

// hosted returns a step that runs the hosting controller's decision function once. If the caller
// passes guests, the simulated provider reports those guests and a ledger. The ledger normally
// matches the current spec. If the "refused" argument is not nil, the ledger matches the previous
// spec instead.
func hosted(refused error, guests ...hosting.GuestStatus) step {
	return func(w *world) {
		d := w.object.(*hosting.ManagedDeployment)
		o := &decision.Observed{Deployment: d, Fingerprint: "plan", Refused: refused, Seen: &provider.Observed{}, Now: w.clock.Now()}
		for _, g := range guests {
			o.Seen.Guests = append(o.Seen.Guests, provider.Guest{GuestStatus: g})
			o.Seen.Ledger = &provider.Ledger{Generation: d.Generation, Fingerprint: "plan", Applied: true}
			if refused != nil {
				o.Seen.Ledger.Generation, o.Seen.Ledger.Fingerprint = d.Status.ObservedGeneration, "previous plan"
			}
		}
		w.updateStatus(d, func() { d.Status = decision.Decide(o).Status })
	}
}
