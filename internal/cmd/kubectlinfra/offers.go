package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newOffers is `kubectl infra offers`.
func newOffers(f *factory, s Streams) *cobra.Command {
	var plc string
	cmd := &cobra.Command{
		Use:   "offers [DID...]",
		Short: "List bidders, the guests they offer and their reliability",
		Long: "List bidders, the guests they offer and their reliability. Without arguments, list all accounts that the " +
			"cluster has dealt with or that its contracts name.\n\n" +
			"The data comes from the records at each bidder's PDS. KEPT counts the contracts that a bidder still holds or " +
			"held until they ended.",
		Example: "  kubectl infra offers\n  kubectl infra offers did:plc:ewvi7nxzyoun6zhxrhs64oiz",
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, did := range args {
				if _, err := syntax.ParseDID(did); err != nil {
					return usage(cmd, "%q is not a DID: use the form did:plc:ewvi7nxzyoun6zhxrhs64oiz", did)
				}
			}
			c, err := f.client()
			if err != nil {
				return err
			}
			contracts, err := f.contracts(c)
			if err != nil {
				return err
			}
			return showOffers(cmd.Context(), c, contracts, args, plc, s)
		},
	}
	cmd.Flags().StringVar(&plc, "plc-url", "", "URL of the did:plc directory for accounts that have no AtprotoRepo in the "+
		"cluster. Defaults to https://plc.directory.")
	return cmd
}

func showOffers(ctx context.Context, c, contracts *client, dids []string, plc string, s Streams) error {
	places, err := c.places(ctx)
	if err != nil {
		return err
	}
	if len(dids) == 0 {
		if dids, err = c.bidders(ctx, contracts); err != nil {
			return err
		}
	}
	if len(dids) == 0 {
		return errors.New("no bidders are known yet: specify accounts with kubectl infra offers DID")
	}
	rows := [][]string{{"BIDDER", "IMAGES", "LARGEST", "PRICE", "REGION", "SEEN", "KEPT", "FAILED"}}
	var failed []error
	for _, did := range dids {
		row, err := readOffer(ctx, did, places[did], plc, s)
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", did, err))
			continue
		}
		rows = append(rows, row)
	}
	if err := table(s.Out, rows); err != nil {
		return err
	}
	if err := errors.Join(failed...); err != nil {
		return &pdsError{err}
	}
	return nil
}

// places are the PDSes of the accounts that the cluster has an AtprotoRepo of.
func (c *client) places(ctx context.Context) (map[string]string, error) {
	repos, err := c.api.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return nil, nil // they are found by the directory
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

// bidders that contracts name, or have dealt with.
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

// offers are the accounts of the cluster's own ComputeOffers, where it has some.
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

// account of a bidder, where the cluster knows it to be, or where its DID document says.
func account(ctx context.Context, did, pds, plc string) (*atproto.Client, error) {
	config := atproto.Config{PDS: pds, DID: did, HTTP: pdsnet.NewHTTPClient(true), UserAgent: "kubectl-infra"}
	if pds != "" {
		identity, err := atproto.NewPDSIdentity(config)
		if err != nil {
			return nil, err
		}
		config.Keys = atproto.NewKeys(identity, nil)
		return atproto.NewClient(config)
	}
	config.HTTP = pdsnet.NewHTTPClient(false) // a document of others names the address
	resolver := &atproto.DIDResolver{PLCURL: plc, HTTP: config.HTTP}
	id, err := resolver.Resolve(ctx, did)
	if err != nil {
		return nil, err
	}
	config.PDS, config.Keys = strings.TrimSuffix(id.PDSEndpoint(), "/"), atproto.NewKeys(resolver, nil)
	return atproto.NewClient(config)
}
