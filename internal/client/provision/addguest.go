package provision

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ParseConnection parses a connection of the form CONTRACT:PORT or CONTRACT:PORT:LOCALPORT.
func ParseConnection(from, text string) (v1alpha1.Connection, error) {
	parts := strings.Split(strings.TrimSpace(text), ":")
	invalid := fmt.Errorf("%q: specify another contract and its port, and optionally a local port, as in db:5432 or db:5432:15432", text)
	if len(parts) < 2 || len(parts) > 3 || parts[0] == "" {
		return v1alpha1.Connection{}, invalid
	}
	var ports [2]int32
	for i, part := range parts[1:] {
		number, err := strconv.ParseUint(part, 10, 16)
		if err != nil || number == 0 {
			return v1alpha1.Connection{}, invalid
		}
		ports[i] = int32(number)
	}
	return v1alpha1.Connection{From: from, To: strings.TrimSuffix(parts[0], ".internal"), Port: ports[0], LocalPort: ports[1]}, nil
}

// AddGuest adds the only contract of d, and its entries, to the Infra with d's name. It returns that Infra.
func AddGuest(ctx context.Context, c *client.Client, d *client.Deployment, serverDryRun bool) (result *client.Deployment, err error) {
	o, contract := metav1.PatchOptions{FieldManager: "kubectl-infra"}, d.Spec.Contracts[0]
	if serverDryRun {
		o.DryRun = []string{metav1.DryRunAll}
	}
	err = retry.RetryOnConflict(client.Conflicts, func() error {
		old, err := c.Deployment(ctx, d.Target)
		if err != nil {
			return err
		}
		public := !ptr.Deref(d.Spec.Private, false)
		if err := checkAddition(old, contract.Name, public); err != nil {
			return err
		}
		edited := view.AsDeployment(old.Object.DeepCopyObject())
		spec := edited.Spec
		if public {
			spec.Private = new(false)
		}
		spec.Contracts = append(spec.Contracts, contract)
		spec.Secrets = client.RestoreEntries(spec.Secrets, d.Spec.Secrets, func(e v1alpha1.ContractSecret) bool { return e.Contract == contract.Name })
		spec.Backups = client.RestoreEntries(spec.Backups, d.Spec.Backups, func(e v1alpha1.ContractBackup) bool { return e.Contract == contract.Name })
		spec.Checks = client.RestoreEntries(spec.Checks, d.Spec.Checks, func(e v1alpha1.Check) bool { return e.Contract == contract.Name })
		spec.Connections = client.RestoreEntries(spec.Connections, d.Spec.Connections, func(e v1alpha1.Connection) bool { return e.From == contract.Name })
		patch, err := client.Diff(old, edited)
		if err != nil {
			return err
		}
		patched, err := c.Patch(ctx, d.Target, patch, o)
		if err == nil {
			result = view.AsDeployment(patched)
		}
		return err
	})
	return result, err
}

func checkAddition(d *client.Deployment, contract string, public bool) error {
	switch {
	case d.Meta.DeletionTimestamp != nil:
		return fmt.Errorf("%s is still being deleted: choose another name, or first run kubectl infra wait %s --for=delete", d.Describe(), d.Name)
	case d.Declared(contract) != nil:
		return fmt.Errorf("%s already has the contract %s: choose another name, or first run kubectl infra delete %s/%[2]s", d.Describe(), contract, d.Name)
	case d.Spec.Record != nil && !public:
		return fmt.Errorf("%s is public, so anyone could read the new contract and its user data: to accept that, add --public", d.Describe())
	case d.Spec.Record == nil && public:
		return fmt.Errorf("%s is private: omit --public", d.Describe())
	}
	return nil
}
