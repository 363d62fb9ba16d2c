package kubectlinfra

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// newHostEvict returns `kubectl infra host evict`.
func newHostEvict(f *factory, s Streams) *cobra.Command {
	selection, flags := &hostSelection{factory: f}, &noticeFlags{}
	cmd := &cobra.Command{
		Use:   "evict (NAME... | --tenant ACCOUNT)",
		Short: "End rented guests after a notice",
		Long: "End rented guests after a notice. The tenant sees the time and the reason, which are public. The disk is kept as " +
			"for any ended guest. An eviction does not prevent the tenant from renting again or from undeleting the guest.\n\n" +
			hostedNameHelp + " " + noticeHelp,
		Example: "  kubectl infra host evict 5a1d --after 7d --reason 'I need the memory'\n" +
			"  kubectl infra host evict --tenant alice.example.com\n  kubectl infra host evict 5a1d --cancel",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.validate(cmd); err != nil {
				return err
			}
			c, guests, err := selection.guests(cmd, args)
			switch {
			case err != nil:
				return err
			case flags.cancel:
				return cancelEvictions(cmd, s, c, guests)
			}
			return evictGuests(cmd, s, c, guests, flags)
		},
		ValidArgsFunction: f.completeHostedGuests(func(g *hostadmin.HostedGuest) bool {
			return g.Offer != "" && (!flags.cancel || g.Eviction != nil)
		}),
	}
	flags.addTo(cmd, "eviction")
	selection.addFlag(cmd, "Evict all current guests of this account (a handle or a DID).")
	return cmd
}

func evictGuests(cmd *cobra.Command, s Streams, c *client.Client, guests []*hostadmin.HostedGuest, flags *noticeFlags) error {
	var ends strings.Builder
	now := s.Clock.Now()
	for _, g := range guests {
		switch {
		case g.Offer == "":
			return fmt.Errorf("%s is not rented through an offer, so it cannot be evicted: to end it, run `kubectl delete mdep %s`", describeHosted(g), g.Name)
		case g.Protected:
			return fmt.Errorf("%s is protected from deletion: first set spec.deleteProtection of its ManagedDeployment to false", describeHosted(g))
		}
		notice := flags.notice(cmd, now, (*v1alpha1.Drain)(g.Eviction))
		fmt.Fprintln(&ends, describeEnd(g, now, earlier(notice.At, g.DrainedAt())))
	}
	unprinted, err := flags.confirmEnds(cmd, s, ends.String(), "no guest was evicted")
	if err != nil {
		return err
	}
	if unprinted == "" { // The notice starts with the answer, which can take any time.
		now = s.Clock.Now()
	}
	for _, g := range guests {
		notice := flags.notice(cmd, now, (*v1alpha1.Drain)(g.Eviction))
		if err := hostadmin.Evict(cmd.Context(), c, g, notice); err != nil {
			return err
		}
		fmt.Fprintf(s.Out, "eviction of guest %s scheduled\n", g.Name)
	}
	fmt.Fprint(s.Out, unprinted)
	fmt.Fprintln(s.Err, "An eviction does not ban the tenant, who can rent again or undelete the guest while the offer's requesters admit the account.")
	return nil
}

func cancelEvictions(cmd *cobra.Command, s Streams, c *client.Client, guests []*hostadmin.HostedGuest) error {
	for _, g := range guests {
		if g.Eviction == nil {
			fmt.Fprintf(s.Out, "%s has no eviction\n", describeHosted(g))
		} else {
			if err := hostadmin.Evict(cmd.Context(), c, g, nil); err != nil {
				return err
			}
			fmt.Fprintf(s.Out, "eviction of guest %s canceled\n", g.Name)
		}
		if at := g.DrainedAt(); !at.IsZero() {
			fmt.Fprintf(s.Err, "Warning: the guest still ends at %s, because its offer is drained: to cancel that, run `kubectl infra host drain %s --cancel`\n",
				absoluteTime(s.Clock.Now(), at), g.Offer)
		}
	}
	return nil
}
