package provision

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ContractEdit returns the fields to patch in a contract, or nil if the contract requires no change.
type ContractEdit func(d *client.Deployment, c *v1alpha1.Contract) map[string]string

// SetState returns the edit that sets the state of a contract.
func SetState(state v1alpha1.ContractState) ContractEdit {
	return func(_ *client.Deployment, c *v1alpha1.Contract) map[string]string {
		if c.State == state {
			return nil
		}
		return map[string]string{"state": string(state)}
	}
}

// ContractChange describes an edit of some contracts of a deployment.
type ContractChange struct {
	Edit ContractEdit
	// Contracts names the contracts to edit.
	Contracts []string
	// If All is true, every contract of the deployment is edited, and Contracts is ignored.
	All bool
	// DryRun is "client" or "server" for a dry run, as in kubectl. Any other value saves the change.
	DryRun       string
	FieldManager string
	// Confirm is called before each attempt to patch the deployment. It must not be nil. An error
	// cancels the change.
	Confirm func(ctx context.Context, d *client.Deployment, changed []string) error
}

// ChangeResult is the outcome of a ContractChange.
type ChangeResult struct {
	// Deployment includes the change, even after a dry run.
	Deployment *client.Deployment
	// Selected lists the names of the selected contracts. Changed lists the names of the contracts
	// that required a change.
	Selected, Changed []string
}

// ChangeContracts edits contracts of a deployment. If another client changes the deployment at the
// same time, ChangeContracts reads the deployment again and retries.
func ChangeContracts(ctx context.Context, c *client.Client, t client.Target, change *ContractChange) (*ChangeResult, error) {
	var d *client.Deployment
	var changed []string
	contracts := change.Contracts
	err := retry.RetryOnConflict(client.Conflicts, func() (err error) {
		if d, err = c.Deployment(ctx, t); err != nil {
			return err
		}
		if change.All {
			contracts = d.ContractNames()
		}
		if changed, err = change.toChange(d, contracts); err != nil || len(changed) == 0 {
			return err
		}
		if change.DryRun == "client" {
			for i := range d.Spec.Contracts {
				if c := &d.Spec.Contracts[i]; slices.Contains(changed, c.Name) {
					patch, _ := json.Marshal(change.Edit(d, c)) // A map of strings always encodes.
					err = errors.Join(err, json.Unmarshal(patch, c))
				}
			}
			return err
		}
		if err := checkPowerChange(ctx, c, d, change.Edit, changed); err != nil {
			return err
		}
		if err := change.Confirm(ctx, d, changed); err != nil {
			return err
		}
		return change.send(ctx, c, d, changed)
	})
	if err != nil {
		return nil, err
	}
	return &ChangeResult{Deployment: d, Selected: contracts, Changed: changed}, nil
}

// toChange filters the given contract names, and returns the names of the contracts that require a
// change. It fails if a name is unknown.
func (change *ContractChange) toChange(d *client.Deployment, contracts []string) ([]string, error) {
	declared := d.ContractNames()
	if len(declared) == 0 {
		return nil, fmt.Errorf("%s declares no contract", d.Describe())
	}
	var unknown, changed []string
	for _, name := range contracts {
		at := slices.Index(declared, name)
		switch {
		case at < 0:
			unknown = append(unknown, fmt.Sprintf("%q", name))
		case change.Edit(d, &d.Spec.Contracts[at]) != nil && !slices.Contains(changed, name):
			changed = append(changed, name)
		}
	}
	if len(unknown) > 0 {
		return nil, fmt.Errorf("%w; to change several deployments, run the command once for each", client.NoSuchContract(d, unknown...))
	}
	return changed, nil
}

// send patches the changed contracts. It fails with a conflict if the deployment has changed since
// it was read. The patch merges contracts by name, so it preserves fields that are unknown to this
// client. It also preserves the order of the contracts, because that order is part of the published
// record.
func (change *ContractChange) send(ctx context.Context, c *client.Client, d *client.Deployment, changed []string) error {
	var order, states []map[string]string
	for i := range d.Spec.Contracts {
		contract := &d.Spec.Contracts[i]
		order = append(order, map[string]string{"name": contract.Name})
		if slices.Contains(changed, contract.Name) {
			fields := change.Edit(d, contract)
			fields["name"] = contract.Name
			states = append(states, fields)
		}
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": d.Meta.ResourceVersion},
		"spec":     map[string]any{"$setElementOrder/contracts": order, "contracts": states},
	})
	if err != nil {
		return fmt.Errorf("patch of %s: %w", d.Describe(), err)
	}
	o := metav1.PatchOptions{FieldManager: change.FieldManager}
	if change.DryRun == "server" {
		o.DryRun = []string{metav1.DryRunAll}
	}
	obj, err := c.Patch(ctx, d.Target, patch, o)
	if err != nil {
		return err
	}
	*d = *view.AsDeployment(obj)
	return nil
}

// CheckRequestable returns an error if a request would start no guest, because one of the contracts
// has ended or is being released. If such a contract has just been staged, CheckRequestable waits for the controller,
// which would miss the staging if the request came first.
func CheckRequestable(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
	if view.HasEnded(d) {
		return fmt.Errorf("%s has ended; to run it again, %s", d.Describe(), client.RerunAdvice)
	}
	ctx, cancel := context.WithTimeout(ctx, client.StageTimeout)
	defer cancel()
	for _, name := range contracts {
		declared := d.Declared(name)
		if err := releaseError(d, name); err != nil {
			return err
		}
		ended := client.EndedError(d, name)
		if declared == nil || ended == nil || d.AwaitsGuest(name) {
			continue
		}
		if declared.State != v1alpha1.ContractStaged {
			return ended
		}
		err := c.AwaitGoal(ctx, d, client.Goal{Custom: func(d *client.Deployment) (bool, error) { return !view.IsFinal(d.PhaseOf(name)), nil }})
		if err != nil {
			return fmt.Errorf("contract %s of %s is not Staged yet: check that the controller runs, and try again (%w)", name, d.Describe(), err)
		}
	}
	return nil
}

// releaseError returns an error if a contract's guest is being released, and a request would bring no other.
func releaseError(d *client.Deployment, contract string) error {
	declared := d.Declared(contract)
	if declared == nil || declared.State == v1alpha1.ContractStaged || d.PhaseOf(contract) != v1alpha1.ContractPhaseReleasing || d.AwaitsGuest(contract) {
		return nil
	}
	return fmt.Errorf("contract %s of %s is being released, which a request does not cancel: to get a new guest, "+
		"run `kubectl infra stage %s %[1]s`, then request it", contract, d.Describe(), d.Arg())
}

// AwaitReleaseCanceled follows a request for contracts whose state was Released. It returns an error if the controller
// has seen the release of one of them first.
func AwaitReleaseCanceled(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
	if len(contracts) == 0 {
		return nil
	}
	if err := AwaitStateObserved(ctx, c, d, contracts); err != nil {
		return err
	}
	d, err := c.Deployment(ctx, d.Target)
	if err != nil {
		return err
	}
	for _, name := range contracts {
		if !d.AwaitsGuest(name) {
			err = errors.Join(err, releaseError(d, name), client.EndedError(d, name))
		}
	}
	return err
}
