package lifecycle

import (
	"slices"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// adopt gives an entry to each ComputeContract that has lost its own, one a contract,
// and returns the others. Two things lose an entry: views that were built again from
// their records, and a caller that created it after another had ended the attempt.
// That the entry is missing now is proven by the status write.
func adopt(o *Observed, m mode) (adopted []v1alpha1.ContractRequest, strays []*v1alpha1.ComputeContract) {
	d := o.Deployment
	// Of two that were being exchanged, the one whose guest runs stands for the contract.
	unnamed := slices.Clone(o.Unnamed)
	runs := func(cc *v1alpha1.ComputeContract) bool {
		return cc.Status.Phase == v1alpha1.ComputeHeld && !cc.Spec.Release
	}
	slices.SortStableFunc(unnamed, func(a, b *v1alpha1.ComputeContract) int {
		switch {
		case runs(a) == runs(b):
			return 0
		case runs(a):
			return -1
		}
		return 1
	})
	for _, cc := range unnamed {
		name := cc.Labels[v1alpha1.LabelContract]
		taken := d.request(name) != nil || slices.ContainsFunc(adopted, func(r v1alpha1.ContractRequest) bool { return r.Contract == name })
		// What came to its end isn't requested again: this one was sent too late.
		late := terminal(d.lastPhase(name))
		w := m.want(d.contract(name))
		if adoptedGuest(cc) && m == modeLive && w != wantDropped && (taken || w != wantRequested) {
			continue // An adopted guest waits until its contract is requested and has no other guest.
		}
		if !nameable(name) || taken || late || divergence(cc) != "" {
			strays = append(strays, cc)
			continue
		}
		adopted = append(adopted, v1alpha1.ContractRequest{
			Contract: name, ComputeContract: cc.Name, UID: cc.UID,
			Superseded: w == wantStaged || w == wantDropped,
		})
	}
	return adopted, strays
}

// sendAway ends a ComputeContract that nothing stands behind.
func sendAway(cc *v1alpha1.ComputeContract) []Action {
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
