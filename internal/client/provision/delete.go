package provision

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Deletion is the planned deletion of a deployment, or of some of its contracts.
type Deletion struct {
	// Deployment is the deployment as it was when the deletion was planned.
	Deployment *client.Deployment
	// Contracts lists the contracts whose guests the deletion ends.
	Contracts []string
}

// Whole reports whether the deletion leaves no contract. The deployment itself is then deleted.
func (x *Deletion) Whole() bool { return x.covers(x.Deployment) }

func (x *Deletion) covers(d *client.Deployment) bool {
	return !slices.ContainsFunc(d.ContractNames(), func(name string) bool { return !slices.Contains(x.Contracts, name) })
}

// PlanDeletions returns one Deletion for each deployment that the references name. It changes
// nothing. A name that does not exist is an error, unless ignoreAbsent is true. In that case, a name
// without a type that selects an EphemeralInfra is an error, because a repeated command would otherwise delete
// first an Infra and then the EphemeralInfra with the same name.
func PlanDeletions(ctx context.Context, c *client.Client, refs []client.Reference, ignoreAbsent bool, warnings io.Writer) ([]*Deletion, error) {
	var plan []*Deletion
	for _, r := range refs {
		for _, x := range plan {
			if d := x.Deployment; mayMeanContractOf(r, d, refs) {
				return nil, fmt.Errorf("%q is a contract of %s, so nothing was deleted: to delete only its guest, specify %s as one argument; "+
					"to delete a deployment with that name, specify infra/%[1]s or einf/%[1]s", r.Name, d.Describe(), d.GuestName(r.Name, d.Kind != client.Infras))
			}
		}
		d, err := c.FindDeclared(ctx, r)
		switch {
		case ignoreAbsent && client.IsAbsent(err):
			if client.IsMistyped(err) || client.IsUnchecked(err) {
				fmt.Fprintf(warnings, "Warning: %v\n", err)
			}
			continue
		case err != nil:
			return nil, err
		case ignoreAbsent && d.Kind != r.Kind && d.Meta.DeletionTimestamp == nil:
			return nil, fmt.Errorf("nothing was deleted, because --ignore-not-found requires the type of %s: specify %s", d.Describe(), path.Join(d.Arg(), r.Contract))
		}
		contracts := []string{r.Contract}
		if r.Contract == "" {
			contracts = d.ContractNames()
		}
		at := slices.IndexFunc(plan, func(x *Deletion) bool { return x.Deployment.Meta.UID == d.Meta.UID })
		if at < 0 {
			at = len(plan)
			plan = append(plan, &Deletion{Deployment: d})
		}
		for _, name := range contracts {
			if !slices.Contains(plan[at].Contracts, name) {
				plan[at].Contracts = append(plan[at].Contracts, name)
			}
		}
	}
	return plan, nil
}

// mayMeanContractOf reports whether a single word could name a contract of the deployment, as it
// does in the form `NAME CONTRACT` of other commands. The word is unambiguous if one of the other
// references already names that contract.
func mayMeanContractOf(r client.Reference, d *client.Deployment, others []client.Reference) bool {
	return r.Contract == "" && !r.Typed && r.Name != d.Name && len(d.Spec.Contracts) > 1 && d.HasContract(r.Name) &&
		!slices.ContainsFunc(others, func(o client.Reference) bool { return o.Name == d.Name && o.Contract == r.Name })
}

// Delete carries out a planned deletion. It fails if the deployment was recreated since the plan
// was made, or if deleting the deployment would end a contract that the plan does not include.
func Delete(ctx context.Context, c *client.Client, x *Deletion, serverDryRun bool) error {
	var dryRun []string
	if serverDryRun {
		dryRun = []string{metav1.DryRunAll}
	}
	return retry.RetryOnConflict(client.Conflicts, func() error {
		d, err := c.Deployment(ctx, x.Deployment.Target)
		switch {
		case client.IsAbsent(err):
			return nil
		case err != nil:
			return err
		case d.Meta.UID != x.Deployment.Meta.UID || x.Whole() && !x.covers(d):
			return fmt.Errorf("%s has changed in the meantime, so it was not deleted: check it, and run the command again", d.Describe())
		case !x.Whole():
			return removeContracts(ctx, c, d, x.Contracts, dryRun)
		}
		o := &metav1.DeleteOptions{DryRun: dryRun, Preconditions: &metav1.Preconditions{UID: &d.Meta.UID, ResourceVersion: &d.Meta.ResourceVersion}}
		if err := c.API.RESTClient().Delete().Resource(d.Kind.Resource).Name(d.Name).Body(o).Do(ctx).Error(); !client.IsAbsent(err) {
			return err
		}
		return nil // The deployment has disappeared since it was read.
	})
}

// removeContracts removes contracts from a deployment, together with their entries in spec.secrets,
// spec.backups, spec.checks and spec.connections.
func removeContracts(ctx context.Context, c *client.Client, d *client.Deployment, names, dryRun []string) error {
	spec := map[string][]any{}
	for _, name := range names {
		spec["contracts"] = append(spec["contracts"], map[string]string{"name": name, "$patch": "delete"})
		if slices.ContainsFunc(d.Spec.Secrets, func(s v1alpha1.ContractSecret) bool { return s.Contract == name }) {
			spec["secrets"] = append(spec["secrets"], map[string]string{"contract": name, "$patch": "delete"})
		}
		if d.Spec.BackupOf(name) != nil {
			spec["backups"] = append(spec["backups"], map[string]string{"contract": name, "$patch": "delete"})
		}
	}
	var checks []any
	for _, check := range d.Spec.Checks {
		if !slices.Contains(names, check.Contract) {
			checks = append(checks, check)
		}
	}
	if len(checks) < len(d.Spec.Checks) {
		spec["checks"] = checks // The list has no key, so the patch replaces it.
	}
	var connections []any
	for _, connection := range d.Spec.Connections {
		if !slices.Contains(names, connection.From) && !slices.Contains(names, connection.To) {
			connections = append(connections, connection)
		}
	}
	if len(connections) < len(d.Spec.Connections) {
		spec["connections"] = connections
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]string{"resourceVersion": d.Meta.ResourceVersion}, "spec": spec})
	if err == nil {
		_, err = c.Patch(ctx, d.Target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra", DryRun: dryRun})
	}
	return err
}

// AwaitDeletion waits until the guests of a deletion have ended and their names are free, and reports their final backups.
// If it fails while such a backup has a problem, it also returns that problem with its remedy.
func AwaitDeletion(ctx context.Context, c *client.Client, x *Deletion, o *client.DataOptions) (obstacle string, err error) {
	backups := &finalBackups{Deletion: x, options: o, warned: map[string]bool{}}
	err = c.AwaitGoal(ctx, x.Deployment, client.Goal{Deleted: true, Observe: backups.observe, Custom: func(d *client.Deployment) (bool, error) {
		return !x.Whole() && !slices.ContainsFunc(x.Contracts, d.HasContract), nil
	}})
	return backups.obstacle, err
}
