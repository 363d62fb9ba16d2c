package lifecycle

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// adopt creates entries in status.requests for untracked ComputeContracts, at most one per
// contract. It also returns the untracked ComputeContracts that no contract needs.
//
// An entry can be missing for two reasons. The deployment may have been rebuilt from its record. Or
// a caller with a stale deployment may have created the ComputeContract after the request had
// ended. If another caller has added the entry in the meantime, the next status write fails.
func adopt(o *Observed, m mode) (adopted []v1alpha1.ContractRequest, unwanted []*v1alpha1.ComputeContract) {
	d := o.Deployment
	// If a replacement was in progress, prefer the ComputeContract whose guest is running.
	if m == modeLive && d.lacksDeclaration() {
		return nil, nil
	}
	unnamed := slices.Clone(o.Untracked)
	runs := func(cc *v1alpha1.ComputeContract) bool {
		return cc.Status.Phase == v1alpha1.ComputeHeld && !cc.Spec.Release
	}
	slices.SortStableFunc(unnamed, func(a, b *v1alpha1.ComputeContract) int {
		switch {
		case runs(a) == runs(b):
			// After a move, the guest with the highest generation has the data.
			return cmp.Or(cmp.Compare(compute.Data(b).Generation, compute.Data(a).Generation), cmp.Compare(compute.Role(a), compute.Role(b)))
		case runs(a):
			return -1
		}
		return 1
	})
	for _, cc := range unnamed {
		name := cc.Labels[v1alpha1.LabelContract]
		taken := d.request(name) != nil || slices.ContainsFunc(adopted, func(r v1alpha1.ContractRequest) bool { return r.Contract == name })
		// The controller never creates a ComputeContract for a contract that has finished. If the
		// contract has finished, this ComputeContract must come from a caller with a stale
		// deployment.
		late := terminal(d.lastPhase(name))
		w := m.want(d.contract(name))
		declared := m == modeLive && w != wantDropped
		vacant := w == wantRequested && !taken
		if adoptedGuest(cc) && declared && !vacant {
			continue // An adopted guest waits until its contract is requested and has no other guest.
		}
		usable := validName(name) && divergence(cc) == ""
		if !usable || taken || late {
			unwanted = append(unwanted, cc)
			continue
		}
		adopted = append(adopted, v1alpha1.ContractRequest{
			Contract: name, ComputeContract: cc.Name, UID: cc.UID,
			Superseded: w == wantStaged || w == wantDropped,
		})
	}
	return adopted, unwanted
}

// lacksDeclaration reports whether the deployment may have been rebuilt from an invalid record. Its
// spec is then empty, although the record can still declare its guests.
func (d *Deployment) lacksDeclaration() bool {
	return len(d.Spec.Contracts) == 0 && meta.IsStatusConditionFalse(d.Status.Conditions, v1alpha1.ConditionRecordValid)
}

// retireOrphan returns the next action to release or delete a ComputeContract that no contract needs.
func retireOrphan(cc *v1alpha1.ComputeContract) []Action {
	a := Action{Name: cc.Name, UID: cc.UID, Contract: cc.Labels[v1alpha1.LabelContract], Confirm: true}
	switch {
	case !Finished(cc) && cc.Spec.Release:
		return nil
	case !Finished(cc):
		a.Do = Release
	case cc.DeletionTimestamp == nil:
		a.Do = Delete
	case slices.Contains(cc.Finalizers, v1alpha1.FinalizerRelease):
		a.Do, a.Seen = Forget, cc
	default:
		return nil
	}
	return []Action{a}
}
