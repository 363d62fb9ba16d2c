package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
)

// newHostDrain returns `kubectl infra host drain`.
func newHostDrain(f *factory, s Streams) *cobra.Command {
	flags := &noticeFlags{}
	cmd := &cobra.Command{
		Use:   "drain [OFFER]",
		Short: "Close an offer, and end all of its guests after a notice",
		Long: "Close an offer to new guests at once, and end its guests after a notice. The tenants see the time and the reason, which are " +
			"public. The offer stays closed, and tenants cannot undelete their guests, until you cancel the drain.\n\n" +
			"You can omit OFFER if you have only one. " + noticeHelp,
		Example: "  kubectl infra host drain --after 3d --reason 'New disks'\n  kubectl infra host drain --cancel",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.validate(cmd); err != nil {
				return err
			}
			if len(args) == 1 && args[0] == "" {
				return usage(cmd, "the offer's name is empty: specify a name, or omit the argument")
			}
			c, h, err := (&hostSelection{factory: f}).read(cmd)
			if err != nil {
				return err
			}
			offer, err := h.Offer(strings.Join(args, ""))
			if err != nil {
				return err
			}
			guests := h.GuestsOf(offer)
			if flags.cancel {
				return cancelDrain(cmd, s, c, offer, guests)
			}
			client.AddHandles(cmd.Context(), f.clusterIdentities(), guests)
			return drainOffer(cmd, s, c, offer, guests, flags)
		},
		ValidArgsFunction: f.completeHost(offerNames),
	}
	flags.addTo(cmd, "drain, and open the offer again")
	return cmd
}

func drainOffer(cmd *cobra.Command, s Streams, c *client.Client, offer *hostadmin.HostOffer, guests []*hostadmin.HostedGuest, flags *noticeFlags) error {
	var ends strings.Builder
	now := s.Clock.Now()
	notice := flags.notice(cmd, now, offer.Drain)
	for _, g := range guests {
		switch {
		case g.Protected:
			fmt.Fprintf(&ends, "The %s is protected from deletion, and keeps running.\n", describeHosted(g))
		case g.Eviction != nil:
			fmt.Fprintln(&ends, describeEnd(g, now, earlier(notice.At, g.Eviction.At.Time)))
		default:
			fmt.Fprintln(&ends, describeEnd(g, now, notice.At))
		}
	}
	unprinted, err := flags.confirmEnds(cmd, s, ends.String(), "the offer was not drained")
	if err != nil {
		return err
	}
	if unprinted == "" && len(guests) > 0 { // The user has answered, which can take any time.
		if err := checkNoNewGuests(cmd.Context(), c, offer, guests); err != nil {
			return err
		}
		notice = flags.notice(cmd, s.Clock.Now(), offer.Drain)
	}
	if err := hostadmin.Drain(cmd.Context(), c, offer, notice); err != nil {
		return err
	}
	fmt.Fprintf(s.hints(), "drain of offer %s scheduled\n%sThe offer accepts no guests until you run `kubectl infra host drain %[1]s --cancel`.\n", offer.Name, unprinted)
	return nil
}

// checkNoNewGuests fails if the offer now has a guest that the user has not seen.
func checkNoNewGuests(ctx context.Context, c *client.Client, offer *hostadmin.HostOffer, shown []*hostadmin.HostedGuest) error {
	h, err := hostadmin.ReadHost(ctx, c)
	if err != nil {
		return err
	}
	for _, g := range h.GuestsOf(offer) {
		if !slices.ContainsFunc(shown, func(known *hostadmin.HostedGuest) bool { return known.Name == g.Name }) {
			return fmt.Errorf("guest %s was rented in the meantime, so the offer was not drained: run the command again", g.Name)
		}
	}
	return nil
}

func cancelDrain(cmd *cobra.Command, s Streams, c *client.Client, offer *hostadmin.HostOffer, guests []*hostadmin.HostedGuest) error {
	if offer.Drain == nil {
		fmt.Fprintf(s.Out, "offer %s has no drain\n", offer.Name)
		return nil
	}
	if err := hostadmin.Drain(cmd.Context(), c, offer, nil); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "drain of offer %s canceled\n", offer.Name)
	for _, g := range guests {
		if g.Eviction != nil {
			fmt.Fprintf(s.Err, "Warning: guest %s still ends at %s, because it is evicted: to cancel that, run `kubectl infra host evict %[1]s --cancel`\n",
				g.Name, absoluteTime(s.Clock.Now(), g.Eviction.At.Time))
		}
	}
	return nil
}
