package infra

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maxRounds is far more rounds than convergence requires. It takes about fifteen rounds to remove a
// contract, release it and request it again.
const maxRounds = 100

// converge stops injecting faults and runs the controller until nothing changes.
func (m *model) converge() {
	m.putRepo(func(r *v1alpha1.AtprotoRepo) { r.Status.Access = v1alpha1.AccessReadWrite })
	m.note("the faults stop")
	m.controllers[0].sees = lifecycle.WorkspaceBound
	m.full = true
	m.settle() // The state must be stable although every round retries the refused creation.
	m.stageUnknownGuests()
	m.now = m.now.Add(time.Minute)
	m.settle()
	for k, d := range m.at().deployments {
		var waiting []string
		for _, c := range d.Spec.Contracts {
			for _, r := range []*v1alpha1.ContractRequest{entryOf(d, c.Name), replacementOf(d, c.Name)} {
				if r != nil && r.UID == "" && !r.Superseded {
					waiting = append(waiting, r.Contract)
				}
			}
		}
		c := refused(d)
		if (c != nil) != (len(waiting) > 0) || c != nil && (c.Reason != v1alpha1.ReasonQuotaExceeded || c.ObservedGeneration != d.Generation ||
			!strings.HasPrefix(c.Message, "creation refused: "+strings.Join(waiting, ", ")+": ")) {
			m.invariants.fail("%s: the creation for %q is refused, but the condition is %+v", k, waiting, c)
		}
	}
	m.note("the quota has free capacity")
	m.full = false
	m.settle()
}

// stageUnknownGuests sets a contract to Staged if its deployment is on hold and its guest is
// unknown. The OnHold condition recommends this step to users if there is no guest to adopt.
func (m *model) stageUnknownGuests() {
	for _, d := range m.at().deployments {
		if !meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionOnHold) {
			continue
		}
		d = copyDeployment(d)
		for i, c := range d.Spec.Contracts {
			if entryOf(d, c.Name) == nil {
				d.Spec.Contracts[i].State = v1alpha1.ContractStaged
			}
		}
		d.Generation++
		m.putDeployment(d)
	}
}

// settle runs one controller and the fulfiller until nothing changes.
func (m *model) settle() {
	for range maxRounds {
		before := len(m.versions)
		m.round()
		if len(m.versions) == before {
			return
		}
	}
	m.invariants.fail("the model does not converge")
}

// toggleWorkspace unbinds and rebinds the workspace. It checks that the WorkspaceBound condition
// reflects each step, and that no ComputeContract changes.
func (m *model) toggleWorkspace() {
	runs := func() (out []string) {
		for _, name := range m.at().names() {
			cc := m.at().contracts[name]
			out = append(out, fmt.Sprint(name, cc.UID, cc.Status.Phase, cc.Spec.Release))
		}
		return out
	}
	before := runs()
	for _, sees := range []lifecycle.Workspace{lifecycle.WorkspaceGone, lifecycle.WorkspaceUnknown, lifecycle.WorkspaceBound, lifecycle.WorkspaceGone} {
		m.note("workspace %d", sees)
		m.controllers[0].sees = sees
		m.settle()
		if after := runs(); !slices.Equal(before, after) {
			m.invariants.fail("workspace %d: ComputeContracts = %q, want %q", sees, after, before)
		}
		for k, d := range m.at().deployments {
			if gone := meta.IsStatusConditionFalse(d.Status.Conditions, v1alpha1.ConditionWorkspaceBound); gone != (sees != lifecycle.WorkspaceBound) {
				m.invariants.fail("%s: workspace %d, but WorkspaceBound is False: %t", k, sees, gone)
			}
		}
	}
}

// round runs one round without faults. One controller reconciles every key once, and the
// fulfiller advances each ComputeContract by one phase.
func (m *model) round() {
	c := m.controllers[0]
	c.cache.catchUp()
	for _, k := range c.cache.keys() {
		r := m.begin(c, k)
		for m.advance("controller 0", r, works) {
		}
		c.cache.catchUp()
	}
	for _, name := range m.at().names() {
		if cc := m.at().contracts[name]; cc != nil && lifecycle.OwnerOf(cc) != nil && !lifecycle.Finished(cc) {
			m.fulfil(cc)
		}
	}
}

// keptAfterFailure reports whether a deployment is a job that stays for a day because its guest has failed.
func keptAfterFailure(d *lifecycle.Deployment) bool {
	failed := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionFailed)
	return d.DeletionTimestamp == nil && failed != nil && failed.Reason == v1alpha1.ReasonFailed
}

// checkSettled checks that the state of every deployment matches its spec.
func (m *model) checkSettled() {
	for k, d := range m.at().deployments {
		if c := refused(d); c != nil {
			m.invariants.fail("%s: nothing is refused any more, but the condition is %+v", k, c)
		}
		if d.DeletionTimestamp != nil || d.Status.EndedAt != nil && !keptAfterFailure(d) {
			m.invariants.fail("%s is still there: deleted %s, ended %s", k, d.DeletionTimestamp, d.Status.EndedAt)
		}
		for _, c := range d.Spec.Contracts {
			if d.Status.EndedAt != nil { // A job that is kept after its end has no guest.
				c.State = v1alpha1.ContractReleased
			}
			if p := phaseOf(d, c.Name); !phaseMatchesState(c.State, p) {
				m.invariants.fail("%s: %s is %s and %s", k, c.Name, c.State, p)
			}
		}
		if len(d.Status.Contracts) != len(d.Spec.Contracts) {
			m.invariants.fail("%s: the spec has contracts %v, but the status has %v", k, d.Spec.Contracts, d.Status.Contracts)
		}
		for _, r := range d.Status.Requests {
			if r.Superseded || r.UID == "" || stateOf(d, r.Contract) == "" {
				m.invariants.fail("%s: an entry is left: %+v", k, r)
			}
		}
	}
	for _, cc := range m.at().contracts {
		o := ownedBy(cc)
		if o.owner == "" {
			continue
		}
		d := m.deployment(o.owner)
		if d == nil {
			m.invariants.fail("%s is left, %s, and its deployment is gone", cc.Name, cc.Status.Phase)
			continue
		}
		if other := replacementOf(d, o.contract); other != nil && other.UID == cc.UID {
			// A failed replacement is kept for ten minutes, until the controller may retry it.
			if !lifecycle.Finished(cc) || other.Superseded || !m.now.Before(cc.CreationTimestamp.Add(10*time.Minute)) {
				m.invariants.fail("%s remains as a replacement in phase %s: %+v", cc.Name, cc.Status.Phase, other)
			}
			continue
		}
		if r := entryOf(d, o.contract); r == nil || r.UID != cc.UID {
			m.invariants.fail("%s is left, %s, and its deployment has %+v", cc.Name, cc.Status.Phase, r)
		}
		c := declared(d, o.contract)
		if c.Replace == v1alpha1.ReplaceOnChange && cc.Status.Phase == v1alpha1.ComputeHeld && cc.Spec.UserData != c.UserData &&
			replacementOf(d, c.Name) == nil && m.controllers[0].sees == lifecycle.WorkspaceBound {
			m.invariants.fail("%s has user data %q, but contract %s specifies %q", cc.Name, cc.Spec.UserData, c.Name, c.UserData)
		}
	}
}

func phaseMatchesState(s v1alpha1.ContractState, p v1alpha1.ContractPhase) bool {
	switch s {
	case v1alpha1.ContractStaged:
		return p == v1alpha1.ContractPhaseStaged
	case v1alpha1.ContractRequested:
		return over(p) || p == v1alpha1.ContractPhaseDeployed
	case v1alpha1.ContractReleased:
		return over(p)
	}
	panic(fmt.Sprintf("state %q", s))
}
