package secrets

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Agreement is what a user approves for one contract.
type Agreement struct {
	client.DeclaredGuest
	// Declared is the contract as the spec declares it.
	Declared *v1alpha1.Contract
	// Secret and Backup are the contract's entries in spec.secrets and spec.backups. They may be nil.
	Secret *v1alpha1.ContractSecret
	Backup *v1alpha1.ContractBackup
	// ApprovedData is the data with which the contract's guest is backed up. It is nil if it is unknown.
	ApprovedData *v1alpha1.ContractData
	// Connections lists the connections from and to the contract.
	Connections []v1alpha1.Connection
}

// ReadAgreement returns what the user can approve for a contract. The client must serve the ComputeContracts.
func ReadAgreement(ctx context.Context, c *client.Client, g client.DeclaredGuest) (*Agreement, error) {
	d := g.Deployment
	a := &Agreement{DeclaredGuest: g, Declared: d.Declared(g.Contract), Backup: d.Spec.BackupOf(g.Contract)}
	if secret := find.First(d.Spec.Secrets, func(s v1alpha1.ContractSecret) bool { return s.Contract == g.Contract }); secret.Contract != "" {
		a.Secret = &secret
	}
	a.Connections = slices.DeleteFunc(slices.Clone(d.Spec.Connections), func(c v1alpha1.Connection) bool { return c.From != g.Contract && c.To != g.Contract })
	switch {
	case a.Declared == nil:
		return nil, client.NoSuchContract(d, fmt.Sprintf("%q", g.Contract))
	case a.Secret == nil && a.Backup == nil && len(a.Connections)+len(a.Declared.SSHAuthorizedKeys) == 0:
		return nil, fmt.Errorf("%s has no Secret, backups, connections or SSH keys, so there is nothing to approve", g)
	case a.Backup == nil:
		return a, nil
	}
	p, err := c.Pair(ctx, g)
	if err == nil && p.Current != nil {
		a.ApprovedData = p.Current.Spec.Data
	}
	return a, err
}

// approval returns the entry of spec.approvals that approves the contract's keys and its existing guests.
func (a *Agreement) approval() v1alpha1.ContractApproval {
	d := a.Deployment
	before := compute.Approval(d.Spec, a.Contract)
	next := v1alpha1.ContractApproval{Contract: a.Contract, Recipient: a.Declared.Recipient(), SSHKeys: map[string]metav1.MicroTime{}}
	for _, line := range a.Declared.SSHAuthorizedKeys { // The server replaces any later time with its own.
		digest := compute.KeyDigest(line)
		next.SSHKeys[digest] = metav1.NewMicroTime(before.SSHKeys[digest].Add(time.Second))
	}
	for _, r := range slices.Concat(d.Status.Requests, d.Status.Replacements) {
		if r.Contract == a.Contract && r.UID != "" && !r.Superseded {
			next.ConnectedGuests = append(next.ConnectedGuests, r.UID)
			next.SecretGuests = append(next.SecretGuests, r.UID)
		}
	}
	return next
}

// Agree approves a contract's SSH keys, and the recipients of its Secret, backups and connections. It fails if the
// deployment's spec has changed since the Agreement was read.
func Agree(ctx context.Context, c *client.Client, a *Agreement) error {
	spec := map[string]any{"approvals": []v1alpha1.ContractApproval{a.approval()}}
	if a.Secret != nil {
		spec["secrets"] = []map[string]string{{"contract": a.Contract, "recipient": a.Declared.Recipient()}}
	}
	if a.Backup != nil {
		spec["backups"] = []map[string]string{{"contract": a.Contract, "recipient": a.Declared.BackupRecipient()}}
	}
	shown := a.Deployment
	return retry.RetryOnConflict(client.Conflicts, func() error {
		d, err := c.Deployment(ctx, shown.Target)
		if err != nil {
			return err
		}
		if d.Meta.UID != shown.Meta.UID || !equality.Semantic.DeepEqual(d.Spec, shown.Spec) {
			return fmt.Errorf("nothing was approved, because %s has just changed: review it again", d.Describe())
		}
		patch, err := json.Marshal(map[string]any{"metadata": map[string]string{"resourceVersion": d.Meta.ResourceVersion}, "spec": spec})
		if err == nil {
			_, err = c.Patch(ctx, d.Target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
		}
		return err
	})
}
