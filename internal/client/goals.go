package client

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Goal is a state of a deployment that a caller can wait for.
type Goal struct {
	// Deleted is true if the goal is the end of the deployment or of its contract.
	Deleted bool
	// Contract is the name of the contract that must reach the goal's phase or be deleted. If it is
	// empty, the goal applies to the deployment itself.
	Contract string
	phase    string
	// If the "guest" field is true, the phase is ignored. Instead, the goal is reached when the
	// contract has a guest or is no longer waiting for one.
	guest bool
	// Custom is optional. If it is set, it decides whether the goal is reached, and the phase is
	// ignored. It is called each time the deployment changes.
	Custom func(*Deployment) (reached bool, err error)
	// Observe is optional, and is also called while the deployment does not change.
	Observe func(context.Context, *Deployment)
}

// These lists contain the phases that a goal can name.
var (
	DeploymentPhases = []string{
		string(v1alpha1.PhaseStaged), string(v1alpha1.PhaseDeploying), string(v1alpha1.PhaseDeployed), string(v1alpha1.PhaseReleasing),
		string(v1alpha1.PhaseReleased), string(v1alpha1.PhaseDegraded), string(v1alpha1.PhaseEnding), string(v1alpha1.PhaseDeleting),
	}
	ContractPhases = []string{
		string(v1alpha1.ContractPhaseStaged), string(v1alpha1.ContractPhaseRequesting), string(v1alpha1.ContractPhaseDeployed),
		string(v1alpha1.ContractPhaseReleasing), string(v1alpha1.ContractPhaseReleased), string(v1alpha1.ContractPhaseFailed),
	}
)

// ParseGoals parses conditions of the form phase=PHASE, contract/CONTRACT=PHASE or delete. If a
// contract is given, phase=PHASE and delete refer to that contract instead of its deployment.
func ParseGoals(wanted []string, contract string) ([]Goal, error) {
	goals := make([]Goal, len(wanted))
	for i, w := range wanted {
		var err error
		if phase, ok := strings.CutPrefix(w, "phase="); ok && contract != "" {
			w = "contract/" + contract + "=" + phase
		}
		if goals[i], err = parseGoal(w); err != nil {
			return nil, err
		}
		if goals[i].Deleted {
			goals[i].Contract = contract
		}
	}
	return goals, nil
}

func parseGoal(wanted string) (Goal, error) {
	if strings.EqualFold(wanted, "delete") {
		return Goal{Deleted: true}, nil
	}
	what, phase, found := strings.Cut(wanted, "=")
	contract, ofContract := strings.CutPrefix(what, "contract/")
	phases := DeploymentPhases
	if ofContract {
		phases = ContractPhases
	}
	if !found || (what != "phase" && contract == "") || (what != "phase" && !ofContract) {
		return Goal{}, fmt.Errorf("unrecognized condition: %q: must be phase=PHASE, contract/CONTRACT=PHASE or delete", wanted)
	}
	at := slices.IndexFunc(phases, func(p string) bool { return strings.EqualFold(p, phase) })
	if at < 0 {
		return Goal{}, fmt.Errorf("unrecognized condition: %q: the phases are %s", wanted, strings.Join(phases, ", "))
	}
	g := Goal{phase: phases[at]}
	if ofContract {
		g.Contract = contract
	}
	return g, nil
}

// check returns an error if the goal names a contract that the deployment does not have.
func (g Goal) check(d *Deployment) error {
	if g.Contract == "" || g.Deleted || d.HasContract(g.Contract) {
		return nil
	}
	return NoSuchContract(d, fmt.Sprintf("%q", g.Contract))
}

// unreachable returns an error if the goal cannot be reached unless the user edits the deployment.
// That happens if the goal's phase is Deployed, but a requested contract has already failed or been
// released.
func (g Goal) unreachable(d *Deployment) error {
	if g.phase != string(v1alpha1.ContractPhaseDeployed) || d.Status.ObservedGeneration < d.Meta.Generation {
		return nil
	}
	for i := range d.Spec.Contracts {
		c := &d.Spec.Contracts[i]
		if (g.Contract == "" || g.Contract == c.Name) && c.State == v1alpha1.ContractRequested {
			if err := EndedError(d, c.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// reached reports whether the deployment has reached the goal. It ignores a phase that was observed
// for an earlier generation.
func (g Goal) reached(d *Deployment) bool {
	if g.guest {
		return !d.AwaitsGuest(g.Contract)
	}
	if g.Deleted {
		return g.Contract != "" && !d.HasContract(g.Contract)
	}
	if d.Status.ObservedGeneration != 0 && d.Status.ObservedGeneration < d.Meta.Generation {
		return false
	}
	if g.Contract != "" {
		return string(d.PhaseOf(g.Contract)) == g.phase
	}
	return string(d.Status.Phase) == g.phase
}
