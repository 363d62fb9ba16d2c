package bidder

import (
	"context"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// This file handles requests to undelete a kept disk. The deployment for such a request starts as a
// placeholder. The guest's image, size, ports, keys and retention period then come from the
// provider's ledger, never from the request. Only the provider knows whether the disk still exists.
// The offer's status also lists the disks, but that list can be outdated and is only a hint.

// observeKeptDisk sets h.Disk for a request that undeletes a disk, and gives the request that disk's size.
func (r *requestReconciler) observeKeptDisk(ctx context.Context, k Key, s *Observed, h *RequesterState) (err error) {
	if s.Receipt != nil {
		h.Disk = s.Receipt.Value.Disk
	} else if h.Disk, err = r.readKeptDisk(ctx, k, s, h.RFP.Value.Undeletes); err != nil {
		return err
	}
	rfp := *h.RFP.Value
	if listed := listedDisk(s.Offer, h.Disk); listed != nil {
		rfp.Size = sizeOf(&listed.Size)
	}
	rfp.Image = nil
	h.RFP = &Record[socialweb.MarketRfp]{h.RFP.Ref, &rfp}
	return nil
}

// readKeptDisk returns the kept disk that a receipt describes. It returns nil unless the receipt is
// final and this installation wrote it for this requester.
func (r *requestReconciler) readKeptDisk(ctx context.Context, k Key, s *Observed, receipt *market.Ref) (*socialweb.MarketReceipt_Disk, error) {
	did, key := market.SplitURI(receipt.Uri)
	if did != s.DID || key.Collection != lexicons.MarketReceipt || len(key.RKey) != len(market.BidKey("")) || !serves(s.Offer, k.Requester) {
		return nil, nil
	}
	if named(r.API.Guests(k), key.RKey) != nil && s.Bid == nil {
		return nil, nil // The provider has not kept the disk yet. The deployment's deletion enqueues the request.
	}
	own, err := r.own(k, s.Offer)
	if err != nil {
		return nil, err
	}
	ended, err := read[socialweb.MarketReceipt](ctx, own.Get, s.DID, key)
	if err != nil || ended == nil {
		return nil, err
	}
	v := ended.Value
	requester, _ := market.SplitURI(v.Rfp.Uri)
	// The disk belongs to this offer if the receipt has the offer's claimant ID. That ID changes
	// when the offer is recreated. A disk is therefore also accepted if it appears in the offer's
	// status.
	ours := v.Claimant == claimant(s.Offer) || listedDisk(s.Offer, v.Disk) != nil
	if requester != k.Requester || !market.IsFinal(v.State) || !ours {
		return nil, nil
	}
	return v.Disk, nil
}

// listedDisk returns the entry for a disk in the offer's status, or nil.
func listedDisk(o *v1alpha1.ComputeOffer, disk *socialweb.MarketReceipt_Disk) *v1alpha1.KeptDisk {
	if disk == nil || !canKeep(o, o.Spec.Provider) {
		return nil
	}
	items := o.Status.KeptDisks.Items
	if i := slices.IndexFunc(items, func(d v1alpha1.KeptDisk) bool { return d.ID == disk.Id }); i >= 0 {
		return &items[i]
	}
	return nil
}

// undeletes reports whether the request asks for a kept disk.
func (h *RequesterState) undeletes() bool { return h.RFP != nil && h.RFP.Value.Undeletes != nil }

// withdrawnReason returns why a drained or deleted offer refuses a request. If the request is for a
// kept disk, the reason mentions the drain. The requester needs that detail because no other host
// has the disk.
func (s *Observed) withdrawnReason() string {
	if drain := s.Offer.Spec.Drain; drain != nil && s.Remote.undeletes() {
		return strings.TrimSuffix("the offer is being drained: "+drain.Reason, ": ")
	}
	return "the offer is being withdrawn"
}

// undeleteDeployment returns the ManagedDeployment for an undelete request that the bidder has
// claimed. The deployment specifies the guest's size from the start, so that the guest counts
// against capacity and quotas.
func undeleteDeployment(o *v1alpha1.ComputeOffer, rfp *socialweb.MarketRfp, claim *socialweb.MarketReceipt) *v1alpha1.ManagedDeployment {
	d := market.PlaceholderFor(o, claim)
	d.Spec.KeptDisk = claim.Disk.Id
	setSize(&d.Spec.Workloads[0], o.Spec.Provider, rfp.Size)
	if listed := listedDisk(o, claim.Disk); listed != nil {
		if d.Spec.Region = listed.Region; listed.Host != "" {
			metav1.SetMetaDataAnnotation(&d.ObjectMeta, v1alpha1.AnnotationHost, listed.Host)
		}
	}
	return d
}

// statusIsCurrent reports whether a deployment's status describes the current guest. After an
// undelete, the status describes the disk's previous guest until the provider's first Apply call
// completes.
func statusIsCurrent(d *v1alpha1.ManagedDeployment) bool {
	return d.Spec.KeptDisk == "" || d.Status.ObservedGeneration > 0
}
