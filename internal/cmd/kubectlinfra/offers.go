package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// defaultDirectory is the atproto relay that lists the accounts with an offering.
const defaultDirectory = "https://relay1.us-east.bsky.network"

// These limits apply to a search for offerings, because anyone can publish an offering.
const (
	concurrentOffers = 8
	offerTimeout     = 20 * time.Second
)

// offerSearch lists the offerings of several accounts.
type offerSearch struct {
	*factory
	Streams
	directory string
	limit     int

	// places maps the accounts that have an AtprotoRepo to their PDSes.
	places map[string]string
	// dids lists the accounts to show. The first known entries come from the arguments or the
	// cluster, and the rest come from the directory.
	dids  []string
	known int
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
			if o.dids, err = f.clusterIdentities().resolveAccounts(cmd.Context(), args); err != nil {
				return err
			}
			// The command also works before an installation exists.
			if err := o.readCluster(cmd.Context()); err != nil && !clientcmd.IsEmptyConfig(err) {
				return err
			}
			if !cmd.Flags().Changed("directory") && onlyPrivate(o.places) {
				o.directory = "" // no public bidder can read this cluster's requests
			}
			var failure error
			if o.known = len(o.dids); len(args) == 0 && o.directory != "" {
				failure = o.discover(cmd.Context())
			}
			switch {
			case failure != nil && o.known == 0:
				return failure
			case failure != nil:
				fmt.Fprintf(s.Err, "Warning: %v\n", failure)
			case len(o.dids) == 0:
				return errors.New("no bidders are known yet: specify accounts with kubectl infra offers HANDLE")
			}
			return o.show(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&o.directory, "directory", defaultDirectory, "URL of the atproto relay that lists the accounts with an offering. "+
		"If empty, only the accounts that the cluster knows are listed. The default is not used if the cluster's accounts are all on "+
		"the embedded PDS or at other private addresses.")
	cmd.Flags().IntVar(&o.limit, "limit", 100, "Maximum number of accounts to take from --directory.")
	return cmd
}

// readCluster reads the PDSes of the cluster's accounts. Unless the user has named accounts, it also
// reads the bidders that the cluster has dealt with.
func (o *offerSearch) readCluster(ctx context.Context) error {
	c, err := o.client()
	if err != nil {
		return err
	}
	contracts, err := o.contracts(c)
	if err != nil {
		return err
	}
	if o.places, err = c.places(ctx); err == nil && len(o.dids) == 0 {
		o.dids, err = c.bidders(ctx, contracts)
	}
	return err
}

// discover adds the accounts that the directory lists.
func (o *offerSearch) discover(ctx context.Context) error {
	found, more, err := discoverBidders(ctx, o.directory, o.limit)
	if err != nil {
		return fmt.Errorf("--directory %q: failed to search for other bidders: use another relay, or specify accounts as arguments (%s)", o.directory, err.Error())
	}
	if more {
		fmt.Fprintf(o.Err, "Warning: the directory lists more than %d accounts: raise --limit to see more\n", len(found))
	}
	o.dids = append(o.dids, slices.DeleteFunc(found, func(did string) bool { return slices.Contains(o.dids, did) })...)
	return nil
}

// show prints the offerings. An account that cannot be read is an error, unless the account came
// from the directory.
func (o *offerSearch) show(ctx context.Context) error {
	offers, errs := readOffers(ctx, o.clusterIdentities(), o.dids, o.places)
	handles, skipped := o.clusterIdentities().handles(ctx, o.dids), 0
	rows := [][]string{{"BIDDER", "IMAGES", "LARGEST", "PRICE", "REGION", "SEEN", "KEPT", "FAILED", "DID"}}
	for i, did := range o.dids {
		switch name := cmp.Or(handles[did], did); {
		case offers[i] != nil:
			rows = append(rows, slices.Concat([]string{name}, offerCells(offers[i], o.Clock.Now()), []string{did}))
		case i >= o.known:
			skipped++
		case errs[i] == nil:
			rows = append(rows, []string{name, none})
		}
	}
	if err := table(o.Out, rows); err != nil {
		return err
	}
	if skipped > 0 {
		fmt.Fprintf(o.Err, "Warning: skipped %d accounts from the directory whose offering is missing, invalid or unavailable\n", skipped)
	}
	if err := errors.Join(errs[:o.known]...); err != nil {
		return &pdsError{err}
	}
	return nil
}

// places maps the DID of each AtprotoRepo in the cluster to the URL of its PDS.
func (c *client) places(ctx context.Context) (map[string]string, error) {
	repos, err := c.api.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return nil, nil // The caller finds the PDSes through the DID directory instead.
	}
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for i := range repos.Items {
		out[repos.Items[i].Status.DID] = repos.Items[i].Status.PDS
	}
	return out, nil
}

// bidders returns the sorted DIDs of the bidders that the cluster's contracts name or have received
// bids from, and of the cluster's own offers.
func (c *client) bidders(ctx context.Context, contracts *client) ([]string, error) {
	var out []string
	add := func(dids ...string) {
		for _, did := range dids {
			if did != "" && !slices.Contains(out, did) {
				out = append(out, did)
			}
		}
	}
	for _, k := range []*kind{infras, ephemeralInfras} {
		if err := c.each(ctx, k, metav1.ListOptions{}, func(o runtime.Object) {
			for _, contract := range asDeployment(o).spec.Contracts {
				add(contract.BidderDIDs...)
			}
		}); err != nil {
			return nil, err
		}
	}
	err := contracts.each(ctx, computeContracts, metav1.ListOptions{}, func(o runtime.Object) {
		cc := o.(*v1alpha1.ComputeContract)
		add(append(slices.Clone(cc.Spec.BidderDIDs), cc.Status.Winner)...)
		if a := cc.Status.Attempt; a != nil {
			for _, b := range a.Bids {
				add(b.Bidder)
			}
		}
	})
	if err != nil && !apierrors.IsForbidden(err) && !apierrors.IsNotFound(err) {
		return nil, err
	}
	offers, err := c.offers(ctx)
	add(offers...)
	slices.Sort(out)
	return out, err
}

// offers returns the DIDs of the cluster's own ComputeOffers.
func (c *client) offers(ctx context.Context) ([]string, error) {
	list, err := c.hosting.ComputeOffers().List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) || apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var out []string
	for i := range list.Items {
		out = append(out, list.Items[i].Status.DID)
	}
	return out, nil
}

// account returns a client for an account's repository. If pds is empty, resolver looks up the PDS.
func account(ctx context.Context, did, pds string, resolver *atproto.DIDResolver) (*atproto.Client, error) {
	config := atproto.Config{PDS: pds, DID: did, HTTP: pdsnet.NewHTTPClient(true), UserAgent: "kubectl-infra"}
	if pds != "" {
		identity, err := atproto.NewPDSIdentity(config)
		if err != nil {
			return nil, err
		}
		config.Keys = atproto.NewKeys(identity, nil)
		return atproto.NewClient(config)
	}
	config.HTTP = resolver.HTTP // Another account controls this address, so the resolver's restrictions apply.
	id, err := resolver.Resolve(ctx, did)
	if err != nil {
		return nil, err
	}
	config.PDS, config.Keys = strings.TrimSuffix(id.PDSEndpoint(), "/"), atproto.NewKeys(resolver, nil)
	return atproto.NewClient(config)
}

// discoverBidders returns up to limit accounts that an atproto relay lists as having an offering.
// more is true if the relay lists more accounts.
func discoverBidders(ctx context.Context, directory string, limit int) (dids []string, more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	config := atproto.Config{PDS: directory, HTTP: pdsnet.NewHTTPClient(true), UserAgent: "kubectl-infra", ReadAttempts: 1}
	return atproto.ListReposByCollection(ctx, config, lexicons.MarketOffering, limit)
}

// readOffers reads the offerings of several accounts in parallel. It returns an offer and an error
// for each DID, which are both nil if the account has no offering. known maps DIDs to the URLs of
// their PDSes, and ids resolves the other accounts.
func readOffers(ctx context.Context, ids *clusterIdentities, dids []string, known map[string]string) ([]*offer, []error) {
	offers, errs := make([]*offer, len(dids)), make([]error, len(dids))
	var readers errgroup.Group
	readers.SetLimit(concurrentOffers)
	for i, did := range dids {
		readers.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, offerTimeout)
			defer cancel()
			pds := known[did]
			if pds == "" {
				_, pds = ids.resolveLocal(ctx, did)
			}
			repo, err := account(ctx, did, pds, ids.DIDResolver)
			if err == nil {
				offers[i], err = readOffer(ctx, repo)
			}
			if err != nil {
				errs[i] = fmt.Errorf("%s: %w", did, err)
			}
			return nil
		})
	}
	_ = readers.Wait() // The readers report their errors in errs.
	return offers, errs
}
