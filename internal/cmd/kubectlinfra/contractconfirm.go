package kubectlinfra

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const diskHelp = "A contract's guest ends at once, or after a final backup if the contract declares data. Backups are never deleted with a guest. " +
	"The guest's host keeps the disk for a limited time, 24 hours by default, during which " +
	"`kubectl infra undelete` brings the guest back. The disk is deleted permanently if the host keeps no disks, or if the " +
	"guest was requested with keepSeconds: 0, which is the default for an EphemeralInfra. To shut a guest down and keep it, " +
	"use `kubectl infra stop`.\n\n" +
	"On a terminal, the command asks before it ends a guest. Use --yes to skip the question."

// endsGuests reports whether the verb can end a guest.
func (v verb) endsGuests() bool { return v.name == "stage" || v.name == "release" }

// confirm prompts the user if a change would end guests and the input is a terminal. The last
// argument contains the guests that the user has already agreed to end. A retry therefore prompts
// only if it would end additional guests.
func (m *contractCommand) confirm(ctx context.Context, d *client.Deployment, changed []string, confirmed sets.Set[string]) error {
	if !m.endsGuests() || m.yes || m.dryRun != dryRunNone || !prompt.IsTerminal(m.In) {
		return nil
	}
	ask := false
	for _, status := range d.Status.Contracts {
		id := status.Name + " " + status.Receipt
		if status.Phase != v1alpha1.ContractPhaseDeployed || !slices.Contains(changed, status.Name) || confirmed.Has(id) {
			continue
		}
		if unknownGuest(d, status.Name) {
			continue // Staging a contract does not end an orphan.
		}
		ask = true
		confirmed.Insert(id)
		fmt.Fprintf(m.Err, "This ends the guest of contract %q of %s. %s\n", status.Name, d.Describe(), client.Fate(d, status.Name, m.skipBackup))
	}
	if !ask {
		return nil
	}
	return m.askToContinue(ctx, "no contract was changed")
}

// warnOfUnsavedMounts names the mounts of a Compose project that the final backup does not contain.
func (f *factory) warnOfUnsavedMounts(ctx context.Context, c *client.Client, d *client.Deployment, ending []string) {
	if contracts, err := f.contracts(c); err == nil { // Ending a guest does not require this client.
		guestdata.WarnOfUnsavedMounts(ctx, contracts, d, ending, func(message string) { fmt.Fprintln(f.warnings, "Warning: "+message) })
	}
}

// unknownGuest reports whether the deployment is on hold because the contract has a guest that the
// deployment does not manage.
func unknownGuest(d *client.Deployment, contract string) bool {
	hold := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionOnHold)
	return hold != nil && hold.Reason == v1alpha1.ReasonUnknownGuest &&
		!slices.ContainsFunc(d.Status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract })
}

const skipBackupHelp = "End the guests without a final backup. The changes since the last backup then exist only on a kept disk."
