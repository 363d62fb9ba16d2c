package recovery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maxDenied is the maximum length of an rfp's denyBidderDids.
const maxDenied = 64

// RequestOf returns the rfp of an attempt. The rfp does not reveal the guest's users or purpose.
func RequestOf(c *v1alpha1.ComputeContract, a *v1alpha1.ContractAttempt) *socialweb.MarketRfp {
	r := &socialweb.MarketRfp{
		AuthorizedKey: a.AuthorizedKey, ReadyWithinSeconds: int64(a.ReadyWithinSeconds), CreatedAt: a.StartedAt.UTC().Format(time.RFC3339),
		BidderDids: c.Spec.BidderDIDs, DenyBidderDids: denied(c, a), Isolation: new(cmp.Or(c.Spec.Isolation, market.AnyIsolation)),
	}
	if c.Spec.Architecture != "" {
		r.Architecture = &c.Spec.Architecture
	}
	if c.Spec.KeepSeconds != nil {
		r.KeepSeconds = new(int64(*c.Spec.KeepSeconds))
	}
	if u := a.Undelete; u != nil {
		r.Undeletes = &market.Ref{Uri: u.Receipt.URI, Cid: u.Receipt.CID}
	}
	if c.Spec.Image != "" {
		r.Image = &c.Spec.Image
	}
	if n := c.Spec.Resources; n != nil {
		r.Size = &socialweb.MarketRfp_Size{}
		if n.CPU != nil {
			r.Size.CpuMillis = new(n.CPU.MilliValue())
		}
		if n.Memory != nil {
			r.Size.MemoryBytes = new(n.Memory.Value())
		}
		if n.Storage != nil {
			r.Size.StorageBytes = new(n.Storage.Value())
		}
	}
	for _, p := range c.Spec.Ports {
		r.Ports = append(r.Ports, &socialweb.MarketRfp_Port{Name: p.Name, Port: int64(p.Port)})
	}
	return r
}

// denied returns the denied and the failed bidders, up to the limit of an rfp.
func denied(c *v1alpha1.ComputeContract, a *v1alpha1.ContractAttempt) []string {
	out := slices.Clone(c.Spec.DenyBidderDIDs)
	for _, did := range a.FailedBidders {
		if len(out) < maxDenied && !slices.Contains(out, did) {
			out = append(out, did)
		}
	}
	return out
}

// specOf is the inverse of RequestOf for the fields that describe the guest.
func specOf(rfp *socialweb.MarketRfp) v1alpha1.ComputeContractSpec {
	spec := v1alpha1.ComputeContractSpec{BidderDIDs: rfp.BidderDids, Image: ptr.Deref(rfp.Image, "")}
	if architecture := ptr.Deref(rfp.Architecture, ""); architecture == v1alpha1.ArchitectureAMD64 || architecture == v1alpha1.ArchitectureARM64 {
		spec.Architecture = architecture
	}
	if ptr.Deref(rfp.Isolation, "") == v1alpha1.IsolationVM {
		spec.Isolation = v1alpha1.IsolationVM
	}
	if rfp.KeepSeconds != nil {
		spec.KeepSeconds = new(int32(*rfp.KeepSeconds))
	}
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

func rfpKey(rkey string) atproto.Key { return atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey} }

// receiptKey returns the key of the bidder's receipt for one of the account's awards.
func (a Account) receiptKey(rkey string) atproto.Key {
	return atproto.Key{Collection: lexicons.MarketReceipt, RKey: market.BidKey(market.URI(a.DID, rfpKey(rkey)))}
}

// requests contains the valid rfps of an account.
type requests struct {
	byKey map[string]*socialweb.MarketRfp
	// byReceipt maps the record key of a receipt to the record key of the corresponding rfp.
	byReceipt map[string]string
}

func (a Account) requests(ctx context.Context) (requests, error) {
	records, err := a.Records.List(ctx, lexicons.MarketRFP)
	all := requests{map[string]*socialweb.MarketRfp{}, map[string]string{}}
	for rkey, record := range records {
		if rfp, err := market.Decode[socialweb.MarketRfp](lexicons.MarketRFP, record); err == nil {
			all.byKey[rkey], all.byReceipt[a.receiptKey(rkey).RKey] = rfp, rkey
		}
	}
	return all, err
}

// origin returns the key of the oldest rfp for the same disk. An undeleted guest inherits its
// authorizedKey, size and ports from that rfp. The values in later rfps are ignored, because anyone
// with the account's password can write a new rfp.
func (r requests) origin(rkey string) string {
	for range len(r.byKey) { // The records can form a cycle.
		rfp := r.byKey[rkey]
		if rfp == nil || rfp.Undeletes == nil {
			break
		}
		_, receipt := market.SplitURI(rfp.Undeletes.Uri)
		earlier, found := r.byReceipt[receipt.RKey]
		if !found {
			break
		}
		rkey = earlier
	}
	return rkey
}
