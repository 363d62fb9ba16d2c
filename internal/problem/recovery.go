package problem

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// settledStates are the states in which a guest is known to serve, or in which its owner does not want it to.
var settledStates = []v1alpha1.GuestState{
	v1alpha1.GuestRunning, v1alpha1.GuestChanged, v1alpha1.GuestStaged, v1alpha1.GuestStopped, v1alpha1.GuestManagedElsewhere,
}

// Recovered reports whether the absence of a problem from the list shows that the problem has ended. It does not
// while the subject's health is unknown, or while another problem can hide this one.
func (w *Workspace) Recovered(p *Problem) bool {
	for kind := range w.Unread {
		if kind.Name == p.Kind || kind == view.ComputeContracts && p.Contract != "" {
			return false
		}
	}
	switch {
	case p.Reason == ReasonKeyNotExported && p.Kind == accounts.Kind:
		return w.Key == KeyExported || w.Unread[view.ComputeContracts] == nil && !w.UsesRecoveryKey()
	case p.IsLoss():
		return true
	case p.Kind == view.AtprotoRepos.Name:
		i := slices.IndexFunc(w.Repos, func(r v1alpha1.AtprotoRepo) bool { return r.Name == p.Name })
		return i < 0 || !meta.IsStatusConditionPresentAndEqual(w.Repos[i].Status.Conditions, v1alpha1.ConditionReady, isUnknown)
	case p.Kind == view.ComputeContracts.Name:
		cc := w.Contracts[p.Name]
		return cc == nil || compute.ReleaseRequested(cc) || meta.IsStatusConditionTrue(cc.Status.Conditions, v1alpha1.ConditionReady)
	}
	i := slices.IndexFunc(w.Deployments, func(d *view.Deployment) bool { return d.Kind.Name == p.Kind && d.Name == p.Name })
	return i < 0 || w.isSettled(w.Deployments[i], p.Contract)
}

// isSettled reports whether a contract serves, or is not expected to. An empty name stands for the deployment itself.
func (w *Workspace) isSettled(d *view.Deployment, contract string) bool {
	switch c := d.Declared(contract); {
	case d.Meta.DeletionTimestamp != nil || view.HasEnded(d):
		return true
	case d.Status.ObservedGeneration < d.Meta.Generation:
		return false
	case c == nil || c.State != v1alpha1.ContractRequested || c.PowerState == v1alpha1.PowerStopped:
		return true
	}
	for _, g := range d.Guests(w.Contracts) {
		if g.Contract != contract {
			continue
		}
		if g.Status().State == v1alpha1.GuestEnded && d.Kind != view.Infras {
			return true
		}
		// The deployment's state can lag behind its ComputeContract.
		return slices.Contains(settledStates, g.Status().State) && (g.Current == nil || meta.IsStatusConditionTrue(g.Current.Status.Conditions, v1alpha1.ConditionReady))
	}
	return false
}
