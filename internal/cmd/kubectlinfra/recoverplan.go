package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// itemName returns the name that `kubectl infra list` shows for a contract.
func itemName(item *recoverplan.Item) string {
	if m := item.Manifest; m != nil && len(m.Spec.Contracts) == 1 && m.Spec.Contracts[0].Name == item.Contract {
		return item.Name
	}
	return item.String()
}

// describeItem says what happens to a contract. The argument host names the host of its last guest.
func describeItem(item *recoverplan.Item, host string) string {
	name, start := itemName(item), "a new guest starts from the record, without private fields or data"
	if b := item.Backup; b != nil {
		start = "a new guest gets the backup of " + b.Time.Local().Format("2006-01-02 15:04 MST") //nolint:gosmopolitan // the user reads it
	}
	loss := ", and later writes are lost"
	if item.Stopped() {
		loss = ", and stays stopped"
	}
	switch item.State {
	case recoverplan.InPlace:
		return "already belongs to this installation"
	case recoverplan.Adopted:
		return fmt.Sprintf("still exists at %s, and is adopted", host)
	case recoverplan.MachineLost:
		return "ran on your earlier machine; " + start + loss
	case recoverplan.HostEnded:
		return fmt.Sprintf("has ended at %s; %s", host, start+loss)
	case recoverplan.Replaced:
		return fmt.Sprintf("does not answer at %s, and is released; %s", host, start+loss)
	case recoverplan.Revived:
		return "had ended; " + start
	case recoverplan.Deleted:
		return "is left out, because you had deleted or staged it; to bring it back: kubectl infra recover " + name
	case recoverplan.Finished:
		return "is left out, because it had ended; to run it again: kubectl infra recover " + name
	case recoverplan.OtherAccount:
		return "is left out, because another account had rented it; to get a copy: kubectl infra recover " + name
	case recoverplan.Silent:
		return fmt.Sprintf("does not answer at %s, and is left alone; try again later, or add --replace-unreachable", host)
	case recoverplan.Ambiguous:
		return "has a guest that may lack its data, and is left alone; adopt or release that guest: kubectl infra orphans"
	case recoverplan.NoBackup:
		return fmt.Sprintf("has no backup, and gets no guest; adopt its orphan if it has one, or run: kubectl infra request %s %s", item.Name, item.Contract)
	case recoverplan.NoManifest:
		return fmt.Sprintf("has backups, but no manifest declares it; run: kubectl infra create NAME --data PATH --from %s@latest", item.Ref)
	case recoverplan.NoSecret:
		return fmt.Sprintf("gets no guest, because no backup has its Secret %s; create it, and run this command again", item.Secret().Name)
	case recoverplan.Locked:
	}
	return "has backups that no key opens; add their key to --key, or name the Secret with their password in --secret"
}

func (o *recoverOptions) printPlan(ctx context.Context, f *factory, plan *recoverplan.Plan) error {
	var hosts []string
	for i := range plan.Items {
		hosts = append(hosts, plan.Items[i].Guest.Bidder)
	}
	for _, r := range plan.Orphans {
		hosts = append(hosts, r.Bidder)
	}
	handles := f.clusterIdentities().Handles(ctx, slices.DeleteFunc(hosts, func(did string) bool { return did == "" }))
	hostOf := func(r recovery.Rental) string { return quote(cmp.Or(handles[r.Bidder], r.Bidder)) }
	var rows [][]string
	for i := range plan.Items {
		item := &plan.Items[i]
		rows = append(rows, []string{itemName(item), describeItem(item, hostOf(item.Guest))})
	}
	if err := table(o.Out, rows); err != nil {
		return err
	}
	for _, r := range plan.Lost {
		fmt.Fprintf(o.Out, "A guest that you requested %s is gone and has no backup. Its award %s will be released.\n", agoCell(o.Clock.Now(), r.CreatedAt), quote(r.Key))
	}
	for _, r := range plan.Orphans {
		fmt.Fprintf(o.hints(), "The guest of award %s at %s has no backup, and stays an orphan: see kubectl infra orphans\n", quote(r.Key), hostOf(r))
	}
	if n := len(plan.Tenants); n > 0 && o.rescue.ReportLost {
		fmt.Fprintf(o.Out, "Guests that your earlier machine hosted for others: %d. Their tenants are told that they are lost.\n", n)
	} else if n > 0 {
		fmt.Fprintf(o.Out, "Guests that your earlier machine hosted for others: %d. If their disks are lost for good, add --report-lost.\n", n)
	}
	for _, warning := range o.rescue.Warnings {
		fmt.Fprintln(o.Err, "Warning: "+warning)
	}
	return nil
}

// printNames prints the routes of the recovered contracts. No backup has their links, so a private route gets a new one.
func (o *recoverOptions) printNames(ctx context.Context, plan *recoverplan.Plan, failed map[string]error) error {
	c := o.rescue.Client
	routes, err := c.Routes(ctx)
	if err != nil {
		return err
	}
	for _, r := range routes.Routes {
		ref := recoverplan.Ref{Name: r.Deployment.Name, Contract: r.Contract}
		if failed[ref.Name] != nil || !slices.ContainsFunc(plan.Items, func(i recoverplan.Item) bool { return i.Ref == ref && i.State.Recovered() }) {
			continue
		}
		if r.Access == v1alpha1.RoutePublic || len(r.Links) > 0 {
			err = o.printURL(r, r.Guest+" has the name "+r.Host+":", r.URL)
		} else {
			fmt.Fprintf(o.Err, "%s has the name %s, whose earlier links no longer work.\n", r.Guest, r.Host)
			err = (&shareOptions{Streams: o.Streams, host: r.Host, lifetime: units.Duration{Duration: defaultLinkLifetime}}).share(ctx, c)
		}
		if err != nil {
			fmt.Fprintf(o.Err, "Warning: %v\n", err)
		}
	}
	return nil
}

// warnOfRecovery says why a guest's backups would not survive the loss of a machine.
func (f *factory) warnOfRecovery(ctx context.Context, s Streams, c *client.Client, g client.DeclaredGuest) {
	contracts, err := f.contracts(c)
	if err != nil {
		return
	}
	for _, warning := range c.RecoveryWarnings(ctx, g, contracts) {
		fmt.Fprintln(s.Err, "Warning: "+warning)
	}
}
