package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/client/offerings"
)

// offerSearch lists the offerings of several accounts.
type offerSearch struct {
	*factory
	Streams
	offerings.OfferSearch
	directory string
	limit     int
}

// newOffers returns `kubectl infra offers`.
func newOffers(f *factory, s Streams) *cobra.Command {
	o := &offerSearch{factory: f, Streams: s}
	cmd := &cobra.Command{
		Use:   "offers [HANDLE | DID]...",
		Short: "List bidders, the guests they offer and their reliability",
		Long: "List bidders, the guests they offer and their reliability. Without arguments, list the accounts that the " +
			"cluster has dealt with or that its contracts name, and the accounts that publish an offering on the network.\n\n" +
			"The data comes from the records at each bidder's PDS. KEPT counts the contracts that a bidder says it still holds or " +
			"held until they ended. A listed bidder may not accept your requests.",
		Example: "  kubectl infra offers\n  kubectl infra offers bob.example.com",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.limit < 1 || o.limit > 1000 {
				return usage(cmd, "invalid --limit %d: use 1 to 1000", o.limit)
			}
			if o.Known, err = f.clusterIdentities().ResolveAccounts(cmd.Context(), args); err != nil {
				return err
			}
			// Ignore an empty kubeconfig, so that the command also works for a user who has no
			// installation yet.
			if err := o.readCluster(cmd.Context()); err != nil && !clientcmd.IsEmptyConfig(err) {
				return err
			}
			if !cmd.Flags().Changed("directory") && o.IsPrivate() {
				o.directory = "" // no public bidder can read this cluster's requests
			}
			var failure error
			if len(args) == 0 && o.directory != "" {
				failure = o.discover(cmd.Context())
			}
			switch {
			case failure != nil && len(o.Known) == 0:
				return failure
			case failure != nil:
				fmt.Fprintf(s.Err, "Warning: %v\n", failure)
			case o.Empty():
				return errors.New("no bidders are known yet: specify accounts with kubectl infra offers HANDLE")
			}
			return o.show(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&o.directory, "directory", offerings.DefaultDirectory, "URL of the atproto relay that lists the accounts with an offering. "+
		"If empty, only the accounts that the cluster knows are listed. The default is not used if the cluster's accounts are all on "+
		"the embedded PDS or at other private addresses.")
	cmd.Flags().IntVar(&o.limit, "limit", offerings.DefaultDirectoryLimit, "Maximum number of accounts to take from --directory.")
	return cmd
}

func (o *offerSearch) readCluster(ctx context.Context) error {
	c, err := o.client()
	if err != nil {
		return err
	}
	contracts, err := o.contracts(c)
	if err != nil {
		return err
	}
	return o.ReadCluster(ctx, c, contracts)
}

// discover adds the accounts that the directory lists.
func (o *offerSearch) discover(ctx context.Context) error {
	more, err := o.Discover(ctx, o.directory, o.limit)
	if err != nil {
		return fmt.Errorf("--directory %q: failed to search for other bidders: use another relay, or specify accounts as arguments (%s)", o.directory, err.Error())
	}
	if more {
		fmt.Fprintf(o.Err, "Warning: the directory lists more than %d accounts: raise --limit to see more\n", o.limit)
	}
	return nil
}

// show prints the offerings. An account that cannot be read is an error, unless the account came
// from the directory.
func (o *offerSearch) show(ctx context.Context) error {
	listed, skipped, failure := o.Read(ctx, o.clusterIdentities())
	rows := [][]string{{"BIDDER", "IMAGES", "PLATFORM", "LARGEST", "PRICE", "REGION", "SEEN", "KEPT", "FAILED", "DID"}}
	for _, l := range listed {
		if l.Offer == nil {
			rows = append(rows, []string{l.Name, none})
			continue
		}
		rows = append(rows, slices.Concat([]string{l.Name}, offerCells(l.Offer, o.Clock.Now()), []string{l.DID}))
	}
	if err := table(o.Out, rows); err != nil {
		return err
	}
	if skipped > 0 {
		fmt.Fprintf(o.Err, "Warning: skipped %d accounts from the directory whose offering is missing, invalid or unavailable\n", skipped)
	}
	return failure
}

// offerCells returns the table cells for an offer.
func offerCells(o *offerings.Offer, now time.Time) []string {
	seen := none
	if !o.RefreshedAt.IsZero() {
		seen = agoCell(now, o.RefreshedAt)
	}
	return []string{o.Images, o.Platforms, o.LargestGuest, o.Price, cmp.Or(o.Region, none), seen, o.Kept, o.Failed}
}
