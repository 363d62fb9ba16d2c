package kubectlinfra

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/client/adoption"
	"socialweb.computer/infra-apiserver/internal/market"
)

// newOrphans returns `kubectl infra orphans`.
func newOrphans(f *factory, s Streams) *cobra.Command {
	var release string
	cmd := &cobra.Command{
		Use:   "orphans",
		Short: "List or release guests that have no ComputeContract",
		Long: "List the guests that your accounts pay for but that have no ComputeContract, for example after a restore.\n\n" +
			"An orphan keeps running until you adopt or release it. Guests of other installations are listed separately.",
		Example: "  kubectl infra orphans\n  kubectl infra orphans --release AWARD",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := f.client()
			if err != nil {
				return err
			}
			contracts, err := f.contracts(c)
			if err != nil {
				return err
			}
			guests, err := adoption.UnmanagedGuests(cmd.Context(), c, contracts)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("release") {
				bidders := make([]string, len(guests))
				for i := range guests {
					bidders[i] = guests[i].Bidder
				}
				if slices.ContainsFunc(guests, func(g adoption.UnmanagedGuest) bool { return adoption.Inherited(cmd.Context(), c, g) }) {
					fmt.Fprintln(s.Err, "This list includes guests from before a takeover. Do not release one that the previous installation still uses.")
				}
				return printOrphans(s, guests, f.clusterIdentities().Handles(cmd.Context(), bidders))
			}
			orphan, err := adoption.FindAward(guests, release)
			if err != nil {
				return err
			}
			if err := c.Recovery().Release(cmd.Context(), orphan.Repo, release); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "award/%s released\n", release)
			return err
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().StringVar(&release, "release", "", "Release the orphan with this award. The guest ends, and its host keeps the disk only for a limited time.")
	return cmd
}

func printOrphans(s Streams, guests []adoption.UnmanagedGuest, handles map[string]string) error {
	now := s.Clock.Now()
	header := []string{"AWARD", "REPO", "RECORD", "CONTRACT", "BIDDER", "PRICE", "AGE"}
	ours, others := [][]string{header}, [][]string{append(slices.Clone(header), "HEARTBEAT")}
	for _, g := range guests {
		record, contract := none, none
		if g.Subject != nil && g.Subject.Record != "" {
			_, key := market.SplitURI(g.Subject.Record)
			record, contract = strings.TrimPrefix(key.Path(), "computer.socialweb."), g.Subject.Contract
		}
		row := []string{quote(g.Key), g.Repo, quote(record), quote(contract), quote(cmp.Or(handles[g.Bidder], g.Bidder)), quote(cmp.Or(g.Price, "<unknown>")), duration.HumanDuration(now.Sub(g.CreatedAt))}
		if g.Ours {
			ours = append(ours, row)
			continue
		}
		heartbeat := none
		if !g.Heartbeat.IsZero() {
			heartbeat = duration.HumanDuration(now.Sub(g.Heartbeat)) + " ago"
		}
		if g.Abandoned(now) {
			heartbeat += " (stale)"
		}
		others = append(others, append(row, heartbeat))
	}
	if len(ours) == 1 {
		fmt.Fprintln(s.Err, "No orphans found.")
	} else if err := table(s.Out, ours); err != nil {
		return err
	}
	if len(others) == 1 {
		return nil
	}
	fmt.Fprintln(s.hints(), "\nGuests of other installations (if an installation is gone, run `kubectl infra takeover`):")
	return table(s.Out, others)
}
