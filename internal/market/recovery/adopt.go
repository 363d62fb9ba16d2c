package recovery

import (
	"context"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Adoption returns the ComputeContract that manages an orphan from now on, including its status.
// repo is the name of the AtprotoRepo, and existing are the workspace's ComputeContracts.
//
// The spec is rebuilt from the rfp. It describes the guest that exists, and it contains no user
// data and no Secret that could be sent a second time.
func (a Account) Adoption(ctx context.Context, repo, rkey string, object metav1.ObjectMeta, existing []v1alpha1.ComputeContract) (*v1alpha1.ComputeContract, error) {
	award, _, err := a.orphan(ctx, rkey)
	if err != nil {
		return nil, err
	}
	authority, _ := ParseKey(rkey)
	if authority == "" {
		return nil, Refuse("other software requested the guest of award %q, so this server cannot log in to it: manage it with that software", rkey)
	}
	for i := range existing {
		if c := &existing[i]; !c.Status.Phase.Finished() && (c.UID == authority || c.Status.AuthorityID == string(authority)) {
			return nil, Refuse("award %q is in use by ComputeContract %q: only an orphan can be adopted", rkey, c.Name)
		}
	}
	record, err := a.Records.Get(ctx, atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey})
	if err != nil {
		return nil, err
	}
	if record == nil || record.CID != award.Rfp.Cid {
		return nil, Refuse("the record %s/%s was deleted or changed: restore it from a backup of the repository", lexicons.MarketRFP, rkey)
	}
	rfp, err := market.Decode[socialweb.MarketRfp](lexicons.MarketRFP, record)
	if err != nil {
		return nil, Refuse("the rfp of award %q is invalid: %v", rkey, err)
	}
	summary := summarize(rkey, award)
	started := metav1.NewTime(summary.CreatedAt)
	c := &v1alpha1.ComputeContract{ObjectMeta: object, Spec: specOf(rfp)}
	c.Status = v1alpha1.ComputeContractStatus{
		Phase: v1alpha1.ComputeRequesting, Winner: summary.Bidder, RequestedAt: &started, AuthorityID: string(authority),
		Attempt: &v1alpha1.ContractAttempt{
			Number: 1, Repo: repo, DID: a.DID, Holder: award.Holder, StartedAt: started, AwardedAt: &started,
			ReadyWithinSeconds: int32(rfp.ReadyWithinSeconds), AuthorizedKey: rfp.AuthorizedKey, Subject: SubjectOf(c),
			RFP:  v1alpha1.RecordReference{URI: market.URI(a.DID, atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey}), CID: award.Rfp.Cid},
			Bid:  &v1alpha1.RecordReference{URI: award.Bid.Uri, CID: award.Bid.Cid},
			Bids: []v1alpha1.ConsideredBid{{Bidder: summary.Bidder, Price: summary.Price}},
			// The rfp merges denied and failed bidders. Keeping the list lets the requester rebuild it.
			FailedBidders: rfp.DenyBidderDids,
		},
	}
	if power := market.ReadPower(award.Power); power != (v1alpha1.AwardPower{}) {
		c.Spec.SetPower(power)
		c.Status.Attempt.Power = &power
	}
	return c, nil
}

func specOf(rfp *socialweb.MarketRfp) v1alpha1.ComputeContractSpec {
	spec := v1alpha1.ComputeContractSpec{BidderDIDs: rfp.BidderDids, Image: ptr.Deref(rfp.Image, "")}
	for _, port := range rfp.Ports {
		spec.Ports = append(spec.Ports, v1alpha1.ContractPort{Name: port.Name, Port: int32(port.Port)})
	}
	size := rfp.Size
	if size == nil {
		return spec
	}
	spec.Resources = &v1alpha1.ComputeResources{}
	if size.CpuMillis != nil {
		spec.Resources.CPU = resource.NewMilliQuantity(*size.CpuMillis, resource.DecimalSI)
	}
	if size.MemoryBytes != nil {
		spec.Resources.Memory = resource.NewQuantity(*size.MemoryBytes, resource.BinarySI)
	}
	if size.StorageBytes != nil {
		spec.Resources.Storage = resource.NewQuantity(*size.StorageBytes, resource.BinarySI)
	}
	return spec
}
