package kubectlinfra

import (
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// In this test, a host wins the award for an rfp that has an invalid field. The host's API server
// therefore rejects the guest. The host's receipt must report a permanent failure. The receipt must
// name the invalid field, but must not quote the requester's value.
func TestHostFailsAnInvalidRFP(t *testing.T) {
	w, ctx := newHostWorld(t), t.Context()
	now := time.Now().UTC().Format(time.RFC3339)
	rfp, err := market.Put(ctx, w.account("default"), w.Repo.DID(), atproto.Key{Collection: lexicons.MarketRFP, RKey: "bad"},
		&socialweb.MarketRfp{AuthorizedKey: "FOREIGN\n\x1b[2J", ReadyWithinSeconds: 600, CreatedAt: now}, "")
	w.must(nil, err)
	offer, err := w.Hosting.ComputeOffers().Get(ctx, "local", metav1.GetOptions{})
	w.must(nil, err)
	key := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(rfp.Uri)}
	bid := market.Ref{Uri: market.URI(offer.Status.DID, key), Cid: w.awaitRecord(key.Collection, key.RKey, "$type", key.Collection).CID}
	value, _, err := market.Encode(&socialweb.MarketAward{Holder: "other", Rfp: &rfp, Bid: &bid, CreatedAt: now})
	w.must(nil, err)
	w.must(nil, w.account("default").Put(ctx, atproto.Key{Collection: lexicons.MarketAward, RKey: "bad"}, value, ""))
	reason := fmt.Sprint(w.awaitRecord(lexicons.MarketReceipt, key.RKey, "state", "failed").Value["reason"])
	if !strings.Contains(reason, "sshAuthorizedKeys") || strings.Contains(reason, "FOREIGN") {
		t.Errorf("reason = %q, want the field sshAuthorizedKeys but not its value", reason)
	}
}

// If a contract specifies no resources, its guest must count against the tenant's quota with the
// default size.
func TestHostCountsDefaultsAgainstQuota(t *testing.T) {
	w := newHostWorld(t)
	q := &hostingv1alpha1.TenantQuota{ObjectMeta: metav1.ObjectMeta{Name: w.Repo.DID()}}
	q.Spec.Hard.CPU = new(resource.MustParse("1500m"))
	w.must(w.Hosting.TenantQuotas().Create(t.Context(), q, metav1.CreateOptions{}))
	w.rent()
	machine := market.Placeholder("machine", "machine", q.Name, "qemu", "") // requests 1m
	if _, err := w.Hosting.ManagedDeployments().Create(t.Context(), machine, metav1.CreateOptions{}); !apierrors.HasStatusCause(err, "quota-cpu-exceeded") {
		t.Errorf("requesting a second core: error = %v, want quota-cpu-exceeded", err)
	}
}

// In this test, the host deletes the AtprotoRepo that its ComputeOffer uses, while a guest is still
// rented. The AtprotoRepo must remain until the host has confirmed the release of that guest.
func TestHostKeepsItsAccountForItsGuests(t *testing.T) {
	w, ctx := newHostWorld(t), t.Context()
	w.rent()
	api := w.Client.SocialwebV1alpha1()
	w.must(nil, api.AtprotoRepos().Delete(ctx, "bidder", metav1.DeleteOptions{}))
	testwait.Until(t, "a condition that names the offer", func() error {
		r, err := api.AtprotoRepos().Get(ctx, "bidder", metav1.GetOptions{})
		if err == nil && !strings.Contains(fmt.Sprint(r.Status.Conditions), "computeoffer/local") {
			err = fmt.Errorf("conditions = %+v", r.Status.Conditions)
		}
		return err
	})
	w.must(nil, api.Infras().Delete(ctx, "web", metav1.DeleteOptions{}))
	testwait.Until(t, "both deletions", func() error {
		_, infraErr := api.Infras().Get(ctx, "web", metav1.GetOptions{})
		_, repoErr := api.AtprotoRepos().Get(ctx, "bidder", metav1.GetOptions{})
		if !apierrors.IsNotFound(infraErr) || !apierrors.IsNotFound(repoErr) {
			return fmt.Errorf("infra deleted: %t, repo deleted: %t", apierrors.IsNotFound(infraErr), apierrors.IsNotFound(repoErr))
		}
		return nil
	})
}
