package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
)

// Behind kcp, every account of the embedded PDS may rent. The provider of local guests accepts no wildcard,
// because its guests can reach this machine's services. A new account therefore restarts the
// controller, which does not affect running guests.

const tenantInterval = time.Second

// listTenants returns the DIDs of the PDS's accounts, oldest first, without the bidder's.
func (e *environment) listTenants(ctx context.Context) ([]string, error) {
	body, err := testhttp.GetOK(ctx, http.DefaultClient, e.pds.URL()+"/xrpc/com.atproto.sync.listRepos?limit=1000")
	if err != nil {
		return nil, fmt.Errorf("list the accounts: %w", err)
	}
	var page struct{ Repos []struct{ DID string } }
	if err := json.Unmarshal(body, &page); err != nil {
		return nil, fmt.Errorf("list the accounts: %w", err)
	}
	var dids []string
	for _, repo := range page.Repos {
		if repo.DID != e.bidder().DID {
			dids = append(dids, repo.DID)
		}
	}
	return dids, nil
}

// admitTenants lets new accounts rent until ctx is canceled.
func (e *environment) admitTenants(ctx context.Context) error {
	offered := []string{e.owner().DID}
	for sleep.For(ctx, tenantInterval) == nil {
		tenants, err := e.listTenants(ctx)
		if err != nil {
			return err
		}
		if !slices.Equal(tenants, e.tenants) {
			e.stopController()
			e.tenants = tenants
			if err := e.launchController(ctx); err != nil {
				return err
			}
		}
		added := slices.DeleteFunc(slices.Clone(tenants), func(did string) bool { return slices.Contains(offered, did) })
		if len(added) == 0 {
			continue
		}
		if err := e.addRequesters(ctx, added); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to add accounts to the offer, retrying")
			continue
		}
		offered = tenants
		fmt.Printf("Warning: %s may now rent guests, which can reach this machine's services. Any user of this machine can create an account, "+
			"so press Ctrl-C if you did not create it.\n", strings.Join(added, ", "))
	}
	return nil
}

// addRequesters adds accounts to the offers of the bidder's account.
func (e *environment) addRequesters(ctx context.Context, dids []string) error {
	client, err := hostingclient.NewForConfig(e.operator)
	if err != nil {
		return err
	}
	offers := client.HostingV1alpha1().ComputeOffers()
	all, err := offers.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for i := range all.Items {
		offer := &all.Items[i]
		if offer.Spec.RepoRef.Name != dev.BidderRepo {
			continue
		}
		for _, did := range dids {
			if !slices.Contains(offer.Spec.Requesters, did) {
				offer.Spec.Requesters = append(offer.Spec.Requesters, did)
			}
		}
		if _, err := offers.Update(ctx, offer, metav1.UpdateOptions{FieldManager: "dev"}); err != nil {
			return err
		}
	}
	return nil
}
