package bidder

import (
	"context"
	"slices"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// getter reads a record of one account.
type getter func(context.Context, atproto.Key) (*atproto.Record, error)

// observe reads the bidder's own records and the deployment.
func (r *requestReconciler) observe(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, own market.Own) (*Observed, error) {
	s := &Observed{Offer: o, DID: o.Status.DID, Requester: k.Requester, cids: map[string]string{}}
	ours := market.BidKey(k.rfpURI())
	get := func(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
		rec, err := own.Get(ctx, key)
		if rec != nil {
			s.cids[key.Collection] = rec.CID
		}
		return rec, err
	}
	var err error
	if s.Receipt, err = read[socialweb.MarketReceipt](ctx, get, s.DID, atproto.Key{Collection: lexicons.MarketReceipt, RKey: ours}); err != nil {
		return nil, err
	}
	if s.Receipt == nil || market.IsFinal(s.Receipt.Value.State) {
		r.releaseCapacity(k)
	}
	if !s.tracksLiveness() {
		r.liveness.forget(k)
	}
	if s.Receipt == nil { // otherwise the receipt identifies the bid
		if s.Bid, err = read[socialweb.MarketBid](ctx, get, s.DID, atproto.Key{Collection: lexicons.MarketBid, RKey: ours}); err != nil {
			return nil, err
		}
	}
	s.Guests = r.API.Guests(k)
	d := named(s.Guests, ours) // if the cache is stale, its update enqueues the request
	switch {
	case d != nil && d.Spec.Eviction == nil: // An eviction is read live, because it may just have been canceled.
	case d == nil && s.Receipt == nil: // Create detects a deployment that is not cached yet
		d = named(r.API.Guests(Key{Workspace: k.Workspace}), ours)
	default:
		if d, err = r.API.Deployment(ctx, k.Workspace, ours); framework.IsGone(err) {
			d = nil
		} else if err != nil {
			return nil, err
		}
	}
	if s.Deployment = d; d != nil && d.Labels[v1alpha1.LabelOffer] == "" {
		s.Deployment, s.Unlinked = nil, d
	}
	switch {
	case s.Receipt == nil || market.IsFinal(s.Receipt.Value.State) || s.Receipt.Value.Claimant != claimant(o):
		r.forgetDeletion(k)
	case s.Deployment != nil && d.DeletionTimestamp != nil:
		r.deletions.add(k, d, false)
	}
	s.LastDeployment, s.Released = r.deletions.get(k)
	s.Deleted = s.LastDeployment != nil
	return s, nil
}

// named returns the deployment with the given name, or nil.
func named(all []*v1alpha1.ManagedDeployment, name string) *v1alpha1.ManagedDeployment {
	if i := slices.IndexFunc(all, func(d *v1alpha1.ManagedDeployment) bool { return d.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// tracksLiveness reports whether the duration of a liveness problem matters. It matters if the
// receipt announces the guest's deletion, or if another installation owns the receipt.
func (s *Observed) tracksLiveness() bool {
	return s.Receipt != nil && (s.Receipt.Value.EndsAt != nil || s.Receipt.Value.Claimant != claimant(s.Offer))
}

// observeRequester reads the requester's records. Before a guest is created, the requester's DID is resolved
// again in case the account has moved.
func (r *requestReconciler) observeRequester(ctx context.Context, k Key, s *Observed) *RequesterState {
	h := r.readRequester(ctx, k, s)
	if s.Receipt == nil {
		return h
	}
	h.MayHaveMoved = r.DirectoryDown != nil && r.DirectoryDown(k.Requester)
	if a := s.absenceOf(h); s.tracksLiveness() || s.Deployment != nil && a.cause != notAbsent {
		h.Since = r.liveness.record(k, s.Now, a)
	}
	if r.AwakeSince != nil {
		if woke := r.AwakeSince(); woke.After(h.Since) {
			h.Since = woke // The time that the machine slept does not count as observation.
		}
	}
	return h
}

func (r *requestReconciler) readRequester(ctx context.Context, k Key, s *Observed) *RequesterState {
	h := &RequesterState{}
	from := r.remote(k)
	first := from
	if s.Receipt != nil && s.Deployment == nil {
		first = func(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
			return r.Remote.ReadFresh(ctx, k.Requester, key)
		}
	}
	if h.Award, h.Err = read[socialweb.MarketAward](ctx, first, k.Requester, atproto.Key{Collection: lexicons.MarketAward, RKey: k.RKey}); h.Err != nil {
		return h
	}
	if h.Award != nil && h.Award.Value.Bid == nil && s.Deployment != nil && s.Receipt != nil && s.Receipt.Value.State == market.ReceiptHeld {
		// The guest is running, but its award names no bid. A requester writes such an award to
		// close an rfp that appears to be abandoned. Here, the rfp appeared abandoned only because
		// the requester had lost the guest's original award. Treat the award as missing, not as a
		// release.
		h.Award = nil
	}
	switch {
	case h.Award != nil && (h.Award.Value.Release != nil || s.Bid == nil && s.Receipt == nil):
	case s.Deployment != nil && (h.Award == nil || s.young()):
	case s.Deployment != nil:
		h.Heartbeat, h.Err = read[socialweb.MarketRequester](ctx, from, k.Requester, atproto.Key{Collection: lexicons.MarketRequester, RKey: h.Award.Value.Holder})
	case s.Deployment == nil:
		if h.Award != nil {
			h.RFP = r.rfps.get(k, h.Award.Value.Rfp)
		}
		if h.RFP == nil {
			h.RFP, h.Err = read[socialweb.MarketRfp](ctx, from, k.Requester, atproto.Key{Collection: lexicons.MarketRFP, RKey: k.RKey})
		}
		if h.undeletes() {
			h.Err = r.observeKeptDisk(ctx, k, s, h)
		}
		if h.RFP != nil && h.Err == nil {
			r.checkCapacity(k, s, h)
		}
	}
	if h.Err != nil {
		return &RequesterState{Err: h.Err}
	}
	return h
}

// remote returns a getter for the requester's records.
func (r *requestReconciler) remote(k Key) getter {
	return func(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
		return r.Remote.Read(ctx, k.Requester, key)
	}
}

// checkCapacity caches the rfp, and sets h.Full if the offer cannot accept the requested guest.
func (r *requestReconciler) checkCapacity(k Key, s *Observed, h *RequesterState) {
	r.rfps.add(k, h.RFP)
	guests := r.API.Guests(k)
	if h.Full = r.reservations.full(k, s.Offer, h.RFP.Value.Size, guests); h.Full == "" && s.Bid == nil && h.Award == nil {
		if waits, _ := stalledGuest(s.Offer, guests, s.Now); waits != "" {
			h.Full = "no hosting controller is handling the offer's guests"
		}
	}
	if h.Award == nil && r.unreachable() != nil {
		h.Full = "the offer's guests are unreachable"
	}
	if why := unavailableReason(s.Offer); h.Award == nil && why != "" {
		h.Full = why
	}
}

// read returns a record with its reference. A record that violates its lexicon is treated as absent.
func read[T any, P interface {
	*T
	market.Typed
}](ctx context.Context, get getter, did string, key atproto.Key) (*Record[T], error) {
	r, err := get(ctx, key)
	if err != nil || r == nil {
		return nil, err
	}
	v, err := market.Decode[T, P](key.Collection, r)
	if err != nil {
		return nil, nil //nolint:nilerr // invalid records are ignored
	}
	return &Record[T]{market.Ref{Uri: market.URI(did, key), Cid: r.CID}, v}, nil
}
