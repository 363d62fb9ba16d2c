package recovery

import (
	"cmp"
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Adoption returns a new ComputeContract, including its status, that takes over an orphan. The
// parameter repo is the name of the AtprotoRepo, and the parameter existing lists the workspace's
// ComputeContracts.
//
// The spec is rebuilt from the rfp and describes the running guest. The spec contains no user data
// and no Secret, so neither can be sent to the guest a second time.
func (a Account) Adoption(ctx context.Context, repo, rkey string, object metav1.ObjectMeta, existing []v1alpha1.ComputeContract) (*v1alpha1.ComputeContract, error) {
	award, _, err := a.orphan(ctx, rkey)
	if err != nil {
		return nil, err
	}
	record, err := a.Records.Get(ctx, rfpKey(rkey))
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
	origin := rfp
	if rfp.Undeletes != nil {
		all, err := a.requests(ctx)
		if err != nil {
			return nil, err
		}
		origin = cmp.Or(all.byKey[all.origin(rkey)], rfp)
	}
	authority, err := freeAuthority(rkey, origin, existing)
	if err != nil {
		return nil, err
	}
	summary := summarize(rkey, award)
	started := metav1.NewTime(summary.CreatedAt)
	c := &v1alpha1.ComputeContract{ObjectMeta: object, Spec: specOf(origin)}
	c.Spec.BidderDIDs = rfp.BidderDids
	c.Status = v1alpha1.ComputeContractStatus{
		Phase: v1alpha1.ComputeRequesting, Winner: summary.Bidder, RequestedAt: &started, AuthorityID: string(authority),
		Attempt: &v1alpha1.ContractAttempt{
			Number: 1, Repo: repo, DID: a.DID, Holder: award.Holder, StartedAt: started, AwardedAt: &started,
			ReadyWithinSeconds: int32(rfp.ReadyWithinSeconds), AuthorizedKey: origin.AuthorizedKey, Subject: SubjectOf(c),
			RFP:  v1alpha1.RecordReference{URI: market.URI(a.DID, rfpKey(rkey)), CID: award.Rfp.Cid},
			Bid:  &v1alpha1.RecordReference{URI: award.Bid.Uri, CID: award.Bid.Cid},
			Bids: []v1alpha1.ConsideredBid{{Bidder: summary.Bidder, Price: summary.Price}},
			// The rfp has one list that combines the denied bidders and the bidders that failed
			// earlier. Store the whole list here, so that the requester can rebuild the same rfp.
			FailedBidders: rfp.DenyBidderDids,
		},
	}
	if u := rfp.Undeletes; u != nil {
		c.Status.Attempt.Undelete = &v1alpha1.AttemptUndelete{Receipt: v1alpha1.RecordReference{URI: u.Uri, CID: u.Cid}}
	}
	if power := market.ReadPower(award.Power); power != (v1alpha1.AwardPower{}) {
		c.Spec.SetPower(power)
		c.Status.Attempt.Power = &power
	}
	return c, nil
}

// freeAuthority returns the ID of an SSH authority. This is the authority that the award's guest
// trusts. The function fails if a ComputeContract still uses the guest's disk.
func freeAuthority(award string, origin *socialweb.MarketRfp, existing []v1alpha1.ComputeContract) (types.UID, error) {
	authority, _ := ParseKey(authorizedkey.Principal(origin.AuthorizedKey))
	if authority == "" {
		return "", Refuse("other software requested the guest of award %q, so this server cannot log in to it: manage it with that software", award)
	}
	for i := range existing {
		if c := &existing[i]; !c.Status.Phase.Finished() && (c.UID == authority || c.Status.AuthorityID == string(authority)) {
			return "", Refuse("award %q is in use by ComputeContract %q: use that contract, or release it first", award, c.Name)
		}
	}
	return authority, nil
}
