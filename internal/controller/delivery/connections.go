package delivery

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const unapprovedGuest = "this guest is not approved, or its host is not listed by DID"

// table is the item for a contract's connections.
type table struct {
	guest.Table
	// declared is true if the contract has connections, and approved is true if this guest may use them.
	declared, approved bool
	// generation repeats the delivery after a move whose fence the controller has not observed.
	generation int64
}

func approved(c *v1alpha1.ComputeContract) bool {
	return compute.Condition(c, v1alpha1.ConditionConnectionsApproved, metav1.ConditionTrue) != nil
}

// mayHaveTable reports whether a guest without connections requires an empty table. An adopted guest keeps its
// table until the deployment declares a connection, because spec.connections is lost together with the store.
func mayHaveTable(c *v1alpha1.ComputeContract, d *lifecycle.Deployment) bool {
	if compute.RequestedWithConnections(c) || compute.Reason(c, v1alpha1.ConditionConnectionsCurrent) != "" {
		return true
	}
	return compute.Adopted(c) && (c.Status.Attempt.Undelete != nil || len(d.Spec.Connections) > 0)
}

// tableFor returns nil if the guest has never had connections. The deployment may be nil.
func (r *Reconciler) tableFor(c *v1alpha1.ComputeContract, d *lifecycle.Deployment) item {
	if d == nil {
		return nil
	}
	name := c.Labels[v1alpha1.LabelContract]
	t := table{declared: compute.HasConnections(&d.Spec.InfraSpec, name), approved: approved(c), generation: c.Generation}
	if !t.declared && !mayHaveTable(c, d) {
		return nil
	}
	t.Resume = !compute.MayBeFenced(c) && compute.Role(c) != v1alpha1.DataFenced
	guests := r.Guests(d)
	for _, connection := range d.Spec.Connections {
		switch {
		case !t.approved || compute.StartedForBackup(c):
		case connection.From == name:
			t.addTarget(connection, d.Serving(connection.To, func(string) []*v1alpha1.ComputeContract { return guests }))
		case connection.To == name:
			t.addGrants(connection, guests)
		}
	}
	slices.SortFunc(t.Grants, func(a, b guest.Grant) int {
		return cmp.Or(cmp.Compare(a.HostKey, b.HostKey), cmp.Compare(a.Port, b.Port))
	})
	return t
}

// addTarget adds a connection that leads to a guest, which may be nil.
func (t *table) addTarget(c v1alpha1.Connection, to *v1alpha1.ComputeContract) {
	i := slices.IndexFunc(t.Targets, func(target guest.Target) bool { return target.Name == c.To })
	if i < 0 {
		i, t.Targets = len(t.Targets), append(t.Targets, guest.Target{Name: c.To})
	}
	target := &t.Targets[i]
	target.Ports = append(target.Ports, guest.Forward{Local: cmp.Or(c.LocalPort, c.Port), Remote: c.Port})
	if approved(to) {
		target.Endpoint, target.HostKeys = to.Status.Endpoint, to.Status.SSHHostKeys
	}
}

// addGrants admits all approved guests of the calling contract, so both guests of a replacement can connect.
func (t *table) addGrants(c v1alpha1.Connection, guests []*v1alpha1.ComputeContract) {
	for _, from := range guests {
		if from.Labels[v1alpha1.LabelContract] == c.From && compute.HasGuest(from) && approved(from) && !compute.StartedForBackup(from) {
			for _, key := range from.Status.SSHHostKeys {
				t.Grants = append(t.Grants, guest.Grant{HostKey: key, Port: c.Port})
			}
		}
	}
}

func (t table) deliver(ctx context.Context, s *session) (outcome, error) {
	settings, err := s.settings(ctx)
	if err == nil {
		settings, err = s.agent.Update(ctx, guest.Update{Revision: settings.Revision, Table: &t.Table})
	}
	switch {
	case err != nil:
		return outcome{}, err
	case t.declared && !t.approved:
		return outcome{reason: v1alpha1.ReasonNotApproved, message: "the contract has connections, but " + unapprovedGuest}, nil
	}
	for _, target := range t.Targets { // The message contains no text from the guest.
		if i := slices.IndexFunc(settings.Failures, func(f guest.Failure) bool { return f.Target == target.Name }); i >= 0 {
			return outcome{reason: v1alpha1.ReasonConnectionFailed, message: describe(target, settings.Failures[i]), volatile: true}, nil
		}
	}
	return outcome{reason: v1alpha1.ReasonDelivered, volatile: len(t.Targets) > 0}, nil
}

func describe(target guest.Target, f guest.Failure) string {
	name := target.Name + guest.PeerDomain
	switch f.Cause {
	case guest.BindFailed:
		return fmt.Sprintf("the guest cannot listen on %s:%d, probably because a server uses that port on all addresses; set the connection's localPort", name, f.Port)
	case guest.HostsFailed:
		return fmt.Sprintf("the guest cannot add %s to /etc/hosts; make the file writable, and check the free disk space", name)
	default:
		return fmt.Sprintf("the guest cannot log in to %s at %s; check that the target runs, that the guest can resolve that address, and that its host allows it", name, target.Endpoint)
	}
}
