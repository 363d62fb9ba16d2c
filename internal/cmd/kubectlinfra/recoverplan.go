package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/rescue"
	"socialweb.computer/infra-apiserver/internal/client/routing"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func (o *recoverOptions) printPlan(ctx context.Context, f *factory, plan *rescue.Plan) error {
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
		if item := &plan.Items[i]; !o.rescue.Rehearsal || item.State != recoverplan.InPlace {
			rows = append(rows, []string{rescue.Name(item), plan.Describe(item, hostOf(item.Guest))})
		}
	}
	if err := table(o.hints(), rows); err != nil {
		return err
	}
	for _, note := range plan.Notes(o.Clock.Now(), hostOf) {
		fmt.Fprintln(o.hints(), printable.Line(note))
	}
	for _, warning := range plan.Warnings {
		fmt.Fprintln(o.Err, "Warning: "+warning)
	}
	return nil
}

// printRehearsal returns an error if a backup would not return.
func (o *recoverOptions) printRehearsal(plan *rescue.Plan) error {
	var rows [][]string
	var failing []string
	for _, finding := range plan.Findings(o.Clock.Now()) {
		if rows = append(rows, []string{"  " + finding.Name, finding.Text}); finding.Fails {
			failing = append(failing, finding.Name)
		}
	}
	if len(rows) > 0 {
		fmt.Fprintln(o.Out, "If only the backups were left:")
	}
	if err := table(o.hints(), rows); err != nil {
		return err
	}
	for _, limit := range plan.Limits() {
		fmt.Fprintln(o.hints(), printable.Line(limit))
	}
	if len(failing) > 0 {
		return errors.Join(fmt.Errorf("these backups would not return: %s", printable.Line(strings.Join(failing, ", "))), plan.Refusal())
	}
	return plan.Refusal()
}

// printNames prints the routes of the recovered contracts. No backup has their links, so a private route gets a new one.
func (o *recoverOptions) printNames(ctx context.Context, c *client.Client, plan *rescue.Plan) error {
	routes, err := routing.Routes(ctx, c)
	if err != nil {
		return err
	}
	for _, r := range routes.Routes {
		if !plan.Started(recoverplan.Ref{Name: r.Deployment.Name, Contract: r.Contract}) {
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
	for _, r := range routes.TCPRoutes {
		if plan.Started(recoverplan.Ref{Name: r.Deployment.Name, Contract: r.Contract}) {
			fmt.Fprintf(o.Err, "%s has the TCP port %s\n", r.Guest, r.URL)
			for _, problem := range r.Problems {
				fmt.Fprintln(o.Err, "Warning: "+problem)
			}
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
	for _, warning := range guestdata.RecoveryWarnings(ctx, c, g, contracts) {
		fmt.Fprintln(s.Err, "Warning: "+warning)
	}
}
