package client

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Deletion is the planned deletion of a deployment, or of some of its contracts.
type Deletion struct {
	// Deployment is the deployment as it was when the deletion was planned.
	Deployment *Deployment
	// Contracts lists the contracts whose guests the deletion ends.
	Contracts []string
}

// Whole reports whether the deletion leaves no contract. The deployment itself is then deleted.
func (x *Deletion) Whole() bool { return x.covers(x.Deployment) }

func (x *Deletion) covers(d *Deployment) bool {
	return !slices.ContainsFunc(d.ContractNames(), func(name string) bool { return !slices.Contains(x.Contracts, name) })
}

// PlanDeletions returns one Deletion for each deployment that the references name. It changes
// nothing. A name that does not exist is an error, unless ignoreAbsent is true.
func (c *Client) PlanDeletions(ctx context.Context, refs []Reference, ignoreAbsent bool) ([]*Deletion, error) {
	var plan []*Deletion
	var previous *Deployment // the last deployment that was named without a contract
	for _, r := range refs {
		// Other commands accept `NAME CONTRACT`. Here, that form would delete all guests of NAME.
		if previous != nil && r.Contract == "" && !r.typed && r.Name != previous.Name &&
			len(previous.Spec.Contracts) > 1 && previous.hasContract(r.Name) {
			return nil, fmt.Errorf("%q is a contract of %s, so nothing was deleted: to delete only its guest, specify %s as one argument",
				r.Name, previous.Describe(), previous.GuestName(r.Name, previous.Kind != Infras))
		}
		d, err := c.FindDeclared(ctx, r)
		if ignoreAbsent && IsAbsent(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		contracts := []string{r.Contract}
		if r.Contract == "" {
			contracts, previous = d.ContractNames(), d
		}
		at := slices.IndexFunc(plan, func(x *Deletion) bool { return x.Deployment.Meta.UID == d.Meta.UID })
		if at < 0 {
			at, plan = len(plan), append(plan, &Deletion{Deployment: d})
		}
		for _, name := range contracts {
			if !slices.Contains(plan[at].Contracts, name) {
				plan[at].Contracts = append(plan[at].Contracts, name)
			}
		}
	}
	return plan, nil
}

// Delete carries out a planned deletion. It fails if the deployment was recreated since the plan
// was made, or if deleting the deployment would end a contract that the plan does not include.
func (c *Client) Delete(ctx context.Context, x *Deletion, serverDryRun bool) error {
	var dryRun []string
	if serverDryRun {
		dryRun = []string{metav1.DryRunAll}
	}
	return retry.RetryOnConflict(conflicts, func() error {
		d, err := c.Deployment(ctx, x.Deployment.Target)
		switch {
		case IsAbsent(err):
			return nil
		case err != nil:
			return err
		case d.Meta.UID != x.Deployment.Meta.UID || x.Whole() && !x.covers(d):
			return fmt.Errorf("%s has changed in the meantime, so it was not deleted: check it, and run the command again", d.Describe())
		case !x.Whole():
			return c.removeContracts(ctx, d, x.Contracts, dryRun)
		}
		o := &metav1.DeleteOptions{DryRun: dryRun, Preconditions: &metav1.Preconditions{UID: &d.Meta.UID, ResourceVersion: &d.Meta.ResourceVersion}}
		return c.API.RESTClient().Delete().Resource(d.Kind.resource).Name(d.Name).Body(o).Do(ctx).Error()
	})
}

// removeContracts removes contracts and their Secret bindings from a deployment.
func (c *Client) removeContracts(ctx context.Context, d *Deployment, names, dryRun []string) error {
	spec := map[string][]map[string]string{}
	for _, name := range names {
		spec["contracts"] = append(spec["contracts"], map[string]string{"name": name, "$patch": "delete"})
		if slices.ContainsFunc(d.Spec.Secrets, func(s v1alpha1.ContractSecret) bool { return s.Contract == name }) {
			spec["secrets"] = append(spec["secrets"], map[string]string{"contract": name, "$patch": "delete"})
		}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]string{"resourceVersion": d.Meta.ResourceVersion}, "spec": spec})
	if err == nil {
		_, err = c.Patch(ctx, d.Target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra", DryRun: dryRun})
	}
	return err
}

// AwaitDeletion waits until the guests of a deletion have ended and their names are free.
func (c *Client) AwaitDeletion(ctx context.Context, x *Deletion) error {
	d := x.Deployment
	if x.Whole() {
		return c.awaitOne(ctx, d.Target, d.Meta.UID, Goal{deleted: true})
	}
	for _, name := range x.Contracts {
		if err := c.awaitOne(ctx, d.Target, d.Meta.UID, Goal{deleted: true, contract: name}); err != nil {
			return err
		}
	}
	return nil
}
