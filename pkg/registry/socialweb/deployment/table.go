package deployment

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry"
)

// private is shown in the RECORD column of an object that has no record.
const private = "Private"

// columns returns the table columns of both kinds.
func columns(p parts) registry.Columns {
	record := func(get func(v1alpha1.RecordStatus) string) func(runtime.Object) string {
		return func(o runtime.Object) string {
			_, status := p(o)
			if status.Record == nil {
				return registry.OrNone("")
			}
			return registry.OrNone(get(*status.Record))
		}
	}
	return registry.Columns{
		Narrow: []registry.Column{
			{Name: "Phase", Description: "Summary of the contracts' phases. It is followed by each state or failure of a guest that the phase does not imply, such as Stopped, Unhealthy or Complete, and by NotBackedUp if backups fail.", Cell: func(o runtime.Object) string {
				return phase(view.AsDeployment(o))
			}},
			{Name: "Contracts", Description: "Deployed contracts out of declared contracts.", Cell: func(o runtime.Object) string {
				return contracts(p(o))
			}},
			{Name: "Up-to-date", Description: "Deployed contracts whose guests have the current spec.", Cell: func(o runtime.Object) string {
				return upToDate(p(o))
			}},
			{Name: "Record", Description: "Key of the record, marked Invalid if the record is not valid for this kind, or Private if there is no record.", Cell: func(o runtime.Object) string {
				_, status := p(o)
				if meta.IsStatusConditionFalse(status.Conditions, v1alpha1.ConditionRecordValid) {
					return recordKey(status.Record) + ",Invalid"
				}
				return recordKey(status.Record)
			}},
		},
		Wide: []registry.Column{
			{Name: "URI", Description: "Address of the record.", Cell: record(func(r v1alpha1.RecordStatus) string { return r.URI })},
			{Name: "CID", Description: "Content identifier of the record that the object reflects.", Cell: record(func(r v1alpha1.RecordStatus) string { return r.CID })},
			{Name: "Direction", Description: "Direction in which the declaration was last synchronized.", Cell: record(func(r v1alpha1.RecordStatus) string { return string(r.Direction) })},
		},
	}
}

// impliedStates lists the states of guests that add nothing to a phase.
var impliedStates = map[v1alpha1.DeploymentPhase][]v1alpha1.GuestState{
	v1alpha1.PhaseDeploying: {v1alpha1.GuestStarting},
	v1alpha1.PhaseDegraded:  {v1alpha1.GuestFailed},
	v1alpha1.PhaseReleasing: {v1alpha1.GuestEnding},
	v1alpha1.PhaseEnding:    {v1alpha1.GuestEnding},
	v1alpha1.PhaseDeleting:  {v1alpha1.GuestEnding},
}

// ordinaryStates never appear beside a phase, because the column CONTRACTS counts the guests.
var ordinaryStates = []v1alpha1.GuestState{v1alpha1.GuestStaged, v1alpha1.GuestRequesting, v1alpha1.GuestRunning, v1alpha1.GuestEnded}

// phase returns the phase, followed by the words of status.states that it would hide.
func phase(d *view.Deployment) string {
	words := []string{registry.OrNone(string(d.Status.Phase))}
	add := func(word string) {
		if !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	if meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionOnHold) { // The storage sets it without the controller.
		add(string(v1alpha1.GuestOnHold))
	}
	for i := range d.Status.States {
		g := &d.Status.States[i]
		implied := slices.Contains(ordinaryStates, g.State) || slices.Contains(impliedStates[d.Status.Phase], g.State)
		switch {
		case g.Verdict == v1alpha1.VerdictFailed && g.State != v1alpha1.GuestFailed && (implied || g.State == v1alpha1.GuestChanged):
			add(g.Cause)
		case !implied:
			add(string(g.State))
		}
		if g.BackupProblem != nil {
			add("NotBackedUp")
		}
	}
	return strings.Join(words, ",")
}

// contracts returns the numbers of deployed and declared contracts, such as "1/2".
func contracts(spec *v1alpha1.InfraSpec, status *v1alpha1.InfraStatus) string {
	phases := make(map[string]v1alpha1.ContractPhase, len(status.Contracts))
	for _, c := range status.Contracts {
		phases[c.Name] = c.Phase
	}
	deployed := 0
	for _, c := range spec.Contracts {
		if phases[c.Name] == v1alpha1.ContractPhaseDeployed {
			deployed++
		}
	}
	return fmt.Sprintf("%d/%d", deployed, len(spec.Contracts))
}

// upToDate returns the number of deployed contracts that have not changed since their guests were requested.
func upToDate(spec *v1alpha1.InfraSpec, status *v1alpha1.InfraStatus) string {
	current := make(map[string]bool, len(status.Contracts))
	for _, c := range status.Contracts {
		current[c.Name] = c.Phase == v1alpha1.ContractPhaseDeployed
	}
	for _, g := range status.States {
		current[g.Contract] = current[g.Contract] && !g.Outdated
	}
	n := 0
	for _, c := range spec.Contracts {
		if current[c.Name] {
			n++
		}
	}
	return strconv.Itoa(n)
}

// recordKey returns the last segment of the record's at-uri.
func recordKey(r *v1alpha1.RecordStatus) string {
	if r == nil || r.URI == "" {
		return private
	}
	return r.URI[strings.LastIndexByte(r.URI, '/')+1:]
}
