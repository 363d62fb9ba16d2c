package kubectlinfra

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/labels"

	"socialweb.computer/infra-apiserver/internal/client"
)

// listOptions contains the flags of `kubectl infra list`.
type listOptions struct {
	Streams
	output, selector string
	watch, noHeaders bool
}

// newList returns `kubectl infra list`.
func newList(f *factory, s Streams) *cobra.Command {
	o := &listOptions{Streams: s}
	cmd := &cobra.Command{
		Use:        "list [NAME...]",
		Aliases:    []string{"ls"},
		SuggestFor: []string{"get", "info", "ps"},
		Short:      "List your guests",
		Long: "List the guests of all Infras and EphemeralInfras, with one row for each contract. Every command accepts the names " +
			"in the first column. With --ephemeral, only the guests of EphemeralInfras are listed.\n\n" +
			"SIZE is the requested size, or \"default\" if the host has chosen it. ADDRESS is the SSH endpoint. TIME LEFT counts down " +
			"to the deadline, or to the end that the host has announced. LAST BACKUP appears if a contract declares data, and shows in parentheses " +
			"why backups are overdue or fail. With -o wide, the list also shows the ports and explains each state.",
		Example: "  kubectl infra list\n  kubectl infra list -o wide -w\n  kubectl infra list dev -o jsonpath='{.items[0].state}'",
		RunE: func(cmd *cobra.Command, args []string) error {
			printer, err := newGuestPrinter(o, f.clusterIdentities())
			if err != nil {
				return usage(cmd, "%v", err)
			}
			selector, err := labels.Parse(o.selector)
			if err != nil {
				return usage(cmd, "invalid --selector %q: use a form such as team=web or team!=web", o.selector)
			}
			refs, err := f.references(args)
			if err != nil {
				return err
			}
			err = o.run(cmd.Context(), f, printer, selector, refs)
			if cmd.Context().Err() != nil {
				return &exit{code: interrupted}
			}
			return err
		},
		ValidArgsFunction: f.completeNames(0, client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "Output format. One of: (wide, name, json, yaml, jsonpath=TEMPLATE, go-template=TEMPLATE).")
	cmd.Flags().StringVarP(&o.selector, "selector", "l", "", "List only the guests of the deployments that match this label selector.")
	cmd.Flags().BoolVarP(&o.watch, "watch", "w", false, "After the list, print each guest again when it changes.")
	cmd.Flags().BoolVar(&o.noHeaders, "no-headers", false, "Do not print the names of the columns.")
	completeFlag(cmd, "output", oneOf("wide", "name", "json", "yaml", "jsonpath=", "go-template="))
	return cmd
}

func (o *listOptions) run(ctx context.Context, f *factory, p *guestPrinter, selector labels.Selector, refs []client.Reference) error {
	c, err := f.client()
	if err != nil {
		return err
	}
	contracts, err := f.contracts(c)
	if err != nil {
		return err
	}
	stop := f.reportSlowServer()
	var l *client.GuestList
	err = c.ReadOrUseCache(o.Err, func(c *client.Client) (err error) {
		l, err = c.ListGuests(ctx, contracts, refs...)
		return err
	})
	stop()
	if err != nil {
		return err
	}
	for _, r := range refs {
		if len(l.Guests(labels.Everything(), r)) == 0 {
			if _, err := c.FailFast().FindDeclared(ctx, r); err != nil {
				return err
			}
		}
	}
	selected := func(l *client.GuestList) []client.GuestSummary {
		return slices.DeleteFunc(l.Guests(selector, refs...), func(g client.GuestSummary) bool {
			return f.ephemeral && len(refs) == 0 && g.Kind != client.EphemeralInfras.Name
		})
	}
	guests := selected(l)
	switch {
	case len(guests) > 0 || !p.isTable():
	case len(refs) > 0 || !selector.Empty() || f.ephemeral:
		fmt.Fprintln(o.Err, "No guests match.")
	default:
		fmt.Fprintln(o.Err, "No guests found. To create one, run: kubectl infra create NAME")
	}
	if !o.watch {
		return p.printAll(ctx, guests)
	}
	return c.WatchGuests(ctx, contracts, l, func(l *client.GuestList) error { return p.printChanges(ctx, selected(l)) })
}
