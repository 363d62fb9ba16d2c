package kubectlinfra

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
)

// newHost returns `kubectl infra host`.
func newHost(f *factory, s Streams) *cobra.Command {
	var output string
	selection := &hostSelection{factory: f}
	cmd := &cobra.Command{
		Use:   "host",
		Short: "Show the guests that you host, and suspend or end them",
		Long: "List the guests that you host by tenant, the disks that you keep for ended guests, and each offer's used and offered capacity.\n\n" +
			"DISK USED is the space that a guest occupies on the host, which is measured every minute while it changes, and otherwise every 16 minutes. It is <unknown> if the provider " +
			"does not measure it. A tenant is shown by DID if its handle cannot be verified. To list the guests that you rent, run `kubectl infra list`.",
		Example: "  kubectl infra host\n  kubectl infra host --tenant alice.example.com -o yaml\n  kubectl infra host evict 5a1d --after 2d",
		Args:    noCommand,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output != "" && output != "wide" && output != "json" && output != "yaml" {
				return usage(cmd, "--output %q is not supported: use wide, json or yaml", output)
			}
			_, h, err := selection.read(cmd)
			if err != nil {
				return err
			}
			h.AddHandles(cmd.Context(), f.clusterIdentities())
			if output == "json" || output == "yaml" {
				return s.encode(h, output)
			}
			return printHost(s, h, output == "wide")
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "Output format: wide, json or yaml.")
	completeFlag(cmd, "output", oneOf("wide", "json", "yaml"))
	selection.addFlag(cmd, "Show only the guests and kept disks of this account (a handle or a DID).")
	cmd.AddCommand(newHostSuspend(f, s), newHostResume(f, s), newHostEvict(f, s), newHostDrain(f, s))
	return cmd
}

// hostSelection selects hosted guests by their names and by --tenant.
type hostSelection struct {
	*factory
	tenant string
}

func (o *hostSelection) addFlag(cmd *cobra.Command, help string) {
	cmd.Flags().StringVar(&o.tenant, "tenant", "", help)
	completeFlag(cmd, "tenant", o.completeHost(func(ctx context.Context, h *hostadmin.Host, _ []string) (accounts []string) {
		h.AddHandles(ctx, o.clusterIdentities())
		for i := range h.Guests { // The guests are sorted by tenant.
			if i == 0 || h.Guests[i].Tenant != h.Guests[i-1].Tenant {
				accounts = append(accounts, h.Guests[i].Account())
			}
		}
		return accounts
	}))
}

// read returns what the workspace hosts, limited to the account in --tenant.
func (o *hostSelection) read(cmd *cobra.Command) (*client.Client, *hostadmin.Host, error) {
	c, err := o.client()
	if err != nil {
		return nil, nil, err
	}
	h, err := hostadmin.ReadHost(cmd.Context(), c)
	if err != nil || !cmd.Flags().Changed("tenant") {
		return c, h, err
	}
	dids, err := o.clusterIdentities().ResolveAccounts(cmd.Context(), []string{o.tenant})
	if err != nil {
		return nil, nil, fmt.Errorf("--tenant %w", err)
	}
	h.KeepTenant(dids[0])
	return c, h, nil
}

// guests returns the guests that the arguments name. Without arguments, it returns all guests of
// --tenant that are not being deleted. It fails unless every argument names a guest.
func (o *hostSelection) guests(cmd *cobra.Command, names []string) (*client.Client, []*hostadmin.HostedGuest, error) {
	if byTenant := cmd.Flags().Changed("tenant"); byTenant == (len(names) > 0) {
		return nil, nil, usage(cmd, "specify either the names of guests or --tenant; `kubectl infra host` lists both")
	}
	c, h, err := o.read(cmd)
	if err != nil {
		return nil, nil, err
	}
	selected := map[string]bool{}
	for _, name := range names {
		g, err := h.Guest(name)
		if err != nil {
			return nil, nil, err
		}
		if g.Deleting() {
			return nil, nil, fmt.Errorf("guest %s is already being deleted", g.Name)
		}
		selected[g.Name] = true
	}
	var guests []*hostadmin.HostedGuest
	for i := range h.Guests {
		if g := &h.Guests[i]; selected[g.Name] || len(names) == 0 && !g.Deleting() {
			guests = append(guests, g)
		}
	}
	if len(guests) == 0 {
		return nil, nil, fmt.Errorf("--tenant %q has no guests on this host: run `kubectl infra host` to list the tenants", o.tenant)
	}
	client.AddHandles(cmd.Context(), o.clusterIdentities(), guests)
	return c, guests, nil
}

// describeHosted names a guest and its tenant in a message.
func describeHosted(g *hostadmin.HostedGuest) string {
	return fmt.Sprintf("guest %s of %s", g.Name, quote(g.Account()))
}
