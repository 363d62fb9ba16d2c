package requester

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// bidWindow is how long the requester waits for more bids if the contract's policy compares bids.
const bidWindow = 3 * time.Second

// maxBidInterval is the longest time between two reads of the bids.
const maxBidInterval = 2 * time.Minute

// candidate is an eligible bid.
type candidate struct {
	Bid
	price market.Price
}

// choose awards a bid, or reports why none can be awarded.
func (d *decider) choose() {
	d.notePublication()
	var open []candidate
	considered := d.earlierFailures()
	for _, b := range d.Bids {
		if slices.ContainsFunc(considered, func(c v1alpha1.ConsideredBid) bool { return c.Bidder == b.DID }) {
			continue
		}
		price, lost := d.evaluate(b)
		if lost == "" {
			open = append(open, candidate{b, price})
		}
		considered = append(considered, v1alpha1.ConsideredBid{Bidder: b.DID, Price: price.String(), Lost: printable.Message(lost)})
	}
	d.a.Bids = considered[:min(len(considered), maxFailed)]
	started := d.timeoutStart(d.a.StartedAt.Time)
	if w := d.pick(open); w != nil {
		d.a.Bid = &v1alpha1.RecordReference{URI: w.Ref.Uri, CID: w.Ref.Cid}
		d.a.AwardedAt, d.a.NoOffering, d.a.MayBeFull, d.status.Winner = d.now(), false, false, w.DID
		if p := market.PlatformOf(w.Value.Architecture, w.Value.Isolation); p.String() != "" {
			d.status.Platform = &p
		}
		for i := range d.a.Bids {
			if b := &d.a.Bids[i]; b.Bidder != w.DID && b.Lost == "" {
				b.Lost = "another bid was accepted"
			}
		}
		d.setProgress(v1alpha1.ReasonAwarded, "")
		return
	}
	if len(open) > 0 {
		d.requeueBy(started.Add(bidWindow))
		return
	}
	if d.Early && !d.Now.Before(started.Add(bidWindow)) {
		d.requeueBy(d.Now) // The window has ended during the observation, which cannot explain a missing bid.
		return
	}
	limit := d.readyDeadline(d.a.StartedAt.Time)
	message, hopeless := d.explainNoBid()
	if hopeless { // wait briefly in case an offering has just changed
		limit = started.Add(bidWindow)
	}
	switch {
	case !d.Now.Before(limit) && d.Late:
		d.close(v1alpha1.ReasonFailed, "the request could not be published in time", "") // a new attempt follows
		return
	case !d.Now.Before(limit):
		d.close(v1alpha1.ReasonFailed, message, v1alpha1.ComputeFailed)
		return
	}
	d.requeueBy(limit)
	if !d.Now.Before(started.Add(bidWindow)) {
		d.setProgress(v1alpha1.ReasonNoBid, message)
		d.a.NoOffering = !d.admitsAnyBidder() && !slices.ContainsFunc(d.namedBidders(), d.mayHaveOffering)
		d.a.MayBeFull = slices.ContainsFunc(d.namedBidders(), d.mayBeFull) ||
			slices.ContainsFunc(considered, func(b v1alpha1.ConsideredBid) bool { return b.Lost == portHeld })
		d.requeueBy(d.Now.Add(min(max(outageWait, d.Now.Sub(started)/8), maxBidInterval))) // an offer may change, or a PDS may recover
	} else {
		d.requeueBy(started.Add(bidWindow))
	}
}

// evaluate returns a bid's price and the reason why the bid is not eligible. The reason is empty
// for an eligible bid.
func (d *decider) evaluate(b Bid) (price market.Price, lost string) {
	price, err := market.ReadPrice(b.Value.Price)
	switch {
	case err != nil:
		return market.Price{PerHour: market.Free.PerHour}, "its price is invalid: " + err.Error()
	case d.excluded(b.DID) != "":
		return price, d.excluded(b.DID)
	case !slices.Contains(d.namedBidders(), b.DID) && !d.admitsAnyBidder():
		return price, "it is not an allowed bidder"
	case !market.Same(b.Value.Rfp, refOf(&d.a.RFP)):
		return price, "it is for another request"
	}
	lost = cmp.Or(d.offersOtherDisk(b), d.tooExpensive(price), d.lacksFeature(b.DID), d.wrongPlatform(b.Value.Architecture, b.Value.Isolation))
	if lost == "" && b.DID == d.PortHolder {
		lost = portHeld
	}
	return price, lost
}

// tooExpensive returns why a price is above the limit, or "".
func (d *decider) tooExpensive(price market.Price) string {
	if reason := price.Exceeds(d.MaxPrice); reason != "" {
		return reason + " (--max-price; standalone: request.maxPrice)"
	}
	return ""
}

// pick selects a bid by the contract's policy. It returns nil to keep waiting.
func (d *decider) pick(open []candidate) *candidate {
	if len(open) == 0 {
		return nil
	}
	waited := !d.Now.Before(d.timeoutStart(d.a.StartedAt.Time).Add(bidWindow)) || len(d.Bids) >= len(d.namedBidders()) && !d.admitsAnyBidder()
	switch d.Contract.Spec.Policy {
	case PolicyCheapest:
		if !waited {
			return nil
		}
		best := slices.MinFunc(open, func(a, b candidate) int { return a.price.PerHour.Cmp(b.price.PerHour) })
		return &best
	case PolicyPrefer:
		for _, did := range d.Contract.Spec.PolicyArgs {
			if i := slices.IndexFunc(open, func(c candidate) bool { return c.DID == did }); i >= 0 {
				return &open[i]
			}
			if !waited {
				return nil
			}
		}
		if !waited {
			return nil
		}
	}
	return &open[0]
}

// explainNoBid describes why there is no eligible bid. The second result is true if waiting would
// not help.
func (d *decider) explainNoBid() (message string, hopeless bool) {
	var reasons []string
	hopeless = !d.admitsAnyBidder() && !d.VouchesPending
	for _, b := range d.a.Bids {
		reasons, hopeless = append(reasons, b.Bidder+": "+b.Lost), hopeless && !slices.Contains([]string{offeringUnavailable, noOffering, portHeld}, b.Lost)
	}
	for _, did := range d.namedBidders() {
		if slices.ContainsFunc(d.Bids, func(b Bid) bool { return b.DID == did }) {
			continue
		}
		offering, read := d.Offerings[did]
		switch {
		case slices.Contains(d.PrivateBidders, did):
			reasons, hopeless = append(reasons, did+": its account is at a private address, which requires --allow-private-pds on the requester (standalone: allowPrivateAddresses)"), false
		case !read:
			reasons, hopeless = append(reasons, did+": "+offeringUnavailable), false
		case offering == nil:
			reasons, hopeless = append(reasons, did+": "+noOffering), false
		default:
			no := d.unfit(offering)
			if no == "" && offering.Unavailable != nil {
				// The host may recover before the timeout, but an ephemeral guest fails early
				// because a user is usually waiting for it.
				owner := v1alpha1.ControllerOf(d.Contract)
				no, hopeless = "it cannot start guests now"+reasonOf(offering.Unavailable), hopeless && owner != nil && owner.Kind == "EphemeralInfra"
			}
			if no == "" && did == d.a.DID && d.OwnShortage != "" {
				no, hopeless = "your own offer is full: "+d.OwnShortage+"; delete a guest, or raise that key (standalone: with setup --capacity, or under offer in the configuration)", false
			}
			if no == "" && did == d.a.DID {
				no, hopeless = "it has not bid: your own offer may be busy or out of capacity (see kubectl infra host, and ask for a smaller guest), "+
					"or may not list your account among its requesters", false
			}
			if no == "" {
				no, hopeless = "it has not bid: it may be busy or out of capacity, or may not accept requests from "+d.a.DID, false
			}
			reasons = append(reasons, did+": "+no)
		}
	}
	if len(reasons) == 0 {
		return "no bids have been received", false
	}
	return printable.Message("no acceptable bid was received. " + strings.Join(reasons, "; ")), hopeless
}

func (d *decider) mayHaveOffering(did string) bool {
	offering, read := d.Offerings[did]
	return !read || offering != nil
}

// mayBeFull reports whether a bidder's offering gives no reason for the absence of its bid.
func (d *decider) mayBeFull(did string) bool {
	offering := d.Offerings[did]
	if offering == nil || slices.ContainsFunc(d.Bids, func(b Bid) bool { return b.DID == did }) {
		return false
	}
	if did == d.a.DID && d.OwnShortageStays {
		return false // A move must not end its old guest in vain.
	}
	return offering.Unavailable == nil && d.unfit(offering) == ""
}

// unfit returns why an offering does not satisfy the contract, or "".
func (d *decider) unfit(o *socialweb.MarketOffering) string {
	var names []string
	for _, i := range o.Images {
		names = append(names, i.Name)
	}
	chosen := slices.Index(names, d.Contract.Spec.Image)
	if image := d.Contract.Spec.Image; image != "" && chosen < 0 {
		return fmt.Sprintf("it has no image %q; it offers %s", printable.Message(image), printable.Quote(strings.Join(names, ", ")))
	}
	if len(o.Images) > 0 {
		image := o.Images[max(chosen, 0)]
		if why := d.wrongPlatform(image.Architecture, image.Isolation); why != "" {
			return why
		}
	}
	if over := market.TooLarge(recovery.RequestOf(d.Contract, d.a).Size, o.LargestGuest); over != "" {
		return over
	}
	price, err := market.ReadPrice(o.Price)
	if err != nil {
		return "its price is invalid: " + err.Error()
	}
	return cmp.Or(d.tooExpensive(price), missingFeature(d.Contract, o.Features))
}
