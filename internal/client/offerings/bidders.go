package offerings

import (
	"context"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// AnnotationBidders on an AtprotoRepo lists the accounts from which a standalone service requests
// guests, separated by commas. It only informs clients, and allows nothing.
const AnnotationBidders = "socialweb.computer/bidders"

// Bidders returns the sorted DIDs of the following accounts:
//
//   - the bidders in AnnotationBidders;
//   - the bidders that are listed in the cluster's contracts;
//   - the bidders that have bid on those contracts;
//   - the accounts of the cluster's own offers.
func Bidders(ctx context.Context, c, contracts *client.Client) ([]string, error) {
	var out []string
	add := func(dids ...string) {
		for _, did := range dids {
			if strings.HasPrefix(did, "did:") && !slices.Contains(out, did) {
				out = append(out, did)
			}
		}
	}
	for _, k := range []*client.Kind{client.Infras, client.EphemeralInfras} {
		if err := c.Each(ctx, k, metav1.ListOptions{}, func(o runtime.Object) {
			for _, contract := range view.AsDeployment(o).Spec.Contracts {
				add(contract.BidderDIDs...)
			}
		}); err != nil {
			return nil, err
		}
	}
	err := contracts.Each(ctx, client.ComputeContracts, metav1.ListOptions{}, func(o runtime.Object) {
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
	err = c.Each(ctx, client.AtprotoRepos, metav1.ListOptions{}, func(o runtime.Object) {
		add(strings.Split(o.(*v1alpha1.AtprotoRepo).Annotations[AnnotationBidders], ",")...)
	})
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, err
	}
	offers, err := offerAccounts(ctx, c)
	add(offers...)
	slices.Sort(out)
	return out, err
}

// offerAccounts returns the DIDs of the cluster's own ComputeOffers.
func offerAccounts(ctx context.Context, c *client.Client) ([]string, error) {
	list, err := c.Hosting.ComputeOffers().List(ctx, metav1.ListOptions{})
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

// DiscoverBidders finds the accounts that publish an offering, by querying an atproto relay. The
// argument "limit" is the maximum number of DIDs to return. The boolean is true if the relay has
// more such accounts.
func DiscoverBidders(ctx context.Context, directory string, limit int) (dids []string, more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	config := atproto.Config{PDS: directory, HTTP: pdsnet.NewHTTPClient(true), UserAgent: "kubectl-infra", ReadAttempts: 1}
	return atproto.ListReposByCollection(ctx, config, lexicons.MarketOffering, limit)
}
