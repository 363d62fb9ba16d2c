package bidder

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Anyone is the entry in spec.requesters that admits all accounts.
const Anyone = market.Everybody

// workload is the name of the only workload in a deployment that the bidder creates.
const workload = "guest"

// Unfit returns why an offer cannot bid on a request, or "". It does not check capacity.
func Unfit(o *v1alpha1.ComputeOffer, did, requester string, rfp *socialweb.MarketRfp) string {
	switch {
	case o.DeletionTimestamp != nil:
		return "the offer is being withdrawn"
	case o.Spec.Drain != nil:
		return "the offer is being drained"
	case !serves(o, requester):
		return "the offer does not admit the requester"
	case !admits(rfp, did):
		return "the request excludes this bidder"
	case imageOf(o, rfp) == nil:
		return "there is no such image"
	case model.PropertiesOf(o.Spec.Provider).SharesKernel && rfp.Isolation == nil:
		return "the requester may not know that containers exist"
	}
	if why := market.UnmetPlatform(rfp, market.PlatformOf(platformOf(o, imageOf(o, rfp)))); why != "" {
		return why
	}
	return market.TooLarge(sizeOf(new(v1alpha1.GuestSize(model.EffectiveSize(o.Spec.Provider, requestedSize(rfp.Size))))), sizeOf(o.Spec.LargestGuest))
}

// serves reports whether an offer allows the given requester.
func serves(o *v1alpha1.ComputeOffer, requester string) bool {
	return slices.Contains(o.Spec.Requesters, requester) || slices.Contains(o.Spec.Requesters, Anyone)
}

// admits reports whether a request allows the given bidder.
func admits(rfp *socialweb.MarketRfp, did string) bool {
	return (len(rfp.BidderDids) == 0 || slices.Contains(rfp.BidderDids, did)) && !slices.Contains(rfp.DenyBidderDids, did)
}

// imageOf returns the offered image that a request selects, or nil if there is none.
func imageOf(o *v1alpha1.ComputeOffer, rfp *socialweb.MarketRfp) *v1alpha1.OfferedImage {
	for i := range o.Spec.Images {
		if rfp.Image == nil || o.Spec.Images[i].Name == *rfp.Image {
			return &o.Spec.Images[i]
		}
	}
	return nil
}

// platformOf returns the platform that the hosting controller has reported for an image, which may be nil.
func platformOf(o *v1alpha1.ComputeOffer, image *v1alpha1.OfferedImage) (architecture, isolation *string) {
	for _, p := range o.Status.Platforms {
		if image == nil || p.Image != image.Name {
			continue
		}
		if p.Architecture != "" {
			architecture = &p.Architecture
		}
		if p.Isolation != "" {
			isolation = &p.Isolation
		}
	}
	return architecture, isolation
}

func sizeOf(s *v1alpha1.GuestSize) *socialweb.MarketRfp_Size {
	if s == nil {
		return nil
	}
	out := &socialweb.MarketRfp_Size{}
	if s.CPU != nil {
		out.CpuMillis = new(s.CPU.MilliValue())
	}
	if s.Memory != nil {
		out.MemoryBytes = new(s.Memory.Value())
	}
	if s.Storage != nil {
		out.StorageBytes = new(s.Storage.Value())
	}
	return out
}

// priceOf converts the offer's price to its record form. A free guest has the currency XXX, the ISO
// 4217 code for no currency.
func priceOf(o *v1alpha1.ComputeOffer) *socialweb.MarketBid_Price {
	if p := o.Spec.Price; p != nil {
		return &socialweb.MarketBid_Price{Amount: p.Amount, Currency: p.Currency, Per: strings.ToLower(string(p.Per))}
	}
	return &socialweb.MarketBid_Price{Amount: "0", Currency: "XXX", Per: "month"}
}

// Deployment returns the ManagedDeployment for a claimed request. The deployment's identity is
// derived from the request, so a retry finds the same guest.
//
// The workload has one replica. The market orders one guest for each contract, so that each guest has its own award,
// host key and disk, and can move alone.
func Deployment(o *v1alpha1.ComputeOffer, requester string, rfp *socialweb.MarketRfp, claim *socialweb.MarketReceipt) *v1alpha1.ManagedDeployment {
	id := market.BidKey(claim.Rfp.Uri)
	w := v1alpha1.Workload{Name: workload, Image: imageOf(o, rfp).Source}
	setSize(&w, o.Spec.Provider, rfp.Size)
	for _, p := range rfp.Ports {
		w.Ports = append(w.Ports, v1alpha1.WorkloadPort{Name: p.Name, Port: int32(p.Port)})
	}
	d := &v1alpha1.ManagedDeployment{
		ObjectMeta: metav1.ObjectMeta{Name: id},
		Spec: v1alpha1.ManagedDeploymentSpec{
			Tenant: requester, Provider: o.Spec.Provider, Region: o.Spec.Region, Identity: id,
			SSHAuthorizedKeys: []string{rfp.AuthorizedKey}, Workloads: []v1alpha1.Workload{w}, KeepSeconds: agreedPeriod(o, rfp),
		},
	}
	market.Link(d, o.Name, claim.Rfp, claim.Bid)
	return d
}

// refsOf returns the rfp and the bid from which a deployment was created, or nil if it has none.
func refsOf(d *v1alpha1.ManagedDeployment, did string) (rfp, bid *market.Ref) {
	uri := d.Annotations[market.AnnotationRFP]
	if uri == "" || d.Annotations[market.AnnotationRFPCID] == "" || d.Annotations[market.AnnotationBidCID] == "" {
		return nil, nil
	}
	key := atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(uri)}
	return &market.Ref{Uri: uri, Cid: d.Annotations[market.AnnotationRFPCID]}, &market.Ref{Uri: market.URI(did, key), Cid: d.Annotations[market.AnnotationBidCID]}
}

// Full returns why an offer cannot host one more guest, or "" if it can. The text can become public.
func Full(o *v1alpha1.ComputeOffer, requester string, size *socialweb.MarketRfp_Size, guests []*v1alpha1.ManagedDeployment) string {
	of := 0
	for _, g := range guests {
		if g.Spec.Tenant == requester {
			of++
		}
	}
	if limit := o.Spec.GuestsPerRequester; limit != nil && of >= int(*limit) {
		return fmt.Sprintf("the requester already has %d guests, the maximum that the offer allows", of)
	}
	if lackingCapacity(o, size, guests) != "" {
		return "the offer does not have enough capacity for the guest"
	}
	return ""
}
