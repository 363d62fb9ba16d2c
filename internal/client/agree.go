package client

import (
	"context"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Agreement is what a user approves for one contract.
type Agreement struct {
	DeclaredGuest
	// Declared is the contract as the spec declares it.
	Declared *v1alpha1.Contract
	// Secret and Backup are the contract's entries in spec.secrets and spec.backups. One of them may be nil.
	Secret *v1alpha1.ContractSecret
	Backup *v1alpha1.ContractBackup
	// ApprovedData is the data with which the contract's guest is backed up. It is nil if it is unknown.
	ApprovedData *v1alpha1.ContractData
}

// Agreement returns what the user can approve for a contract. The receiver must be the client that
// serves ComputeContracts.
func (c *Client) Agreement(ctx context.Context, g DeclaredGuest) (*Agreement, error) {
	d := g.Deployment
	a := &Agreement{DeclaredGuest: g, Declared: d.Declared(g.Contract), Backup: d.Spec.BackupOf(g.Contract)}
	if secret := first(d.Spec.Secrets, func(s v1alpha1.ContractSecret) bool { return s.Contract == g.Contract }); secret.Contract != "" {
		a.Secret = &secret
	}
	switch {
	case a.Declared == nil:
		return nil, NoSuchContract(d, fmt.Sprintf("%q", g.Contract))
	case a.Secret == nil && a.Backup == nil:
		return nil, fmt.Errorf("%s has no Secret and no entry in spec.backups, so there is nothing to approve", g)
	case a.Backup == nil:
		return a, nil
	}
	p, err := c.pair(ctx, g)
	if err == nil && p.current != nil {
		a.ApprovedData = p.current.Spec.Data
	}
	return a, err
}

// Agree approves the recipients of a contract's Secret and backups. It fails if the deployment has
// changed since the Agreement was read.
func (c *Client) Agree(ctx context.Context, a *Agreement) error {
	spec := map[string][]map[string]string{}
	if a.Secret != nil {
		spec["secrets"] = []map[string]string{{"contract": a.Contract, "recipient": a.Declared.Recipient()}}
	}
	if a.Backup != nil {
		spec["backups"] = []map[string]string{{"contract": a.Contract, "recipient": a.Declared.BackupRecipient()}}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]string{"resourceVersion": a.Deployment.Meta.ResourceVersion}, "spec": spec})
	if err == nil {
		_, err = c.Patch(ctx, a.Deployment.Target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	}
	return err
}
