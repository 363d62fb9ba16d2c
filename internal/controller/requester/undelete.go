package requester

import (
	"slices"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
)

// A ComputeContract that undeletes a disk has one attempt, with one bidder. It accepts only a guest
// that has the kept disk. If the attempt fails, the contract ends in the phase Released, because
// the phase Failed could trigger a replacement.

// offersOtherDisk returns the reason for rejecting a bid that does not promise the requested kept
// disk. It returns "" if the bid does promise that disk. Earlier versions of the bidder ignore the
// reference to the kept disk, and would create a new disk.
func (d *decider) offersOtherDisk(b Bid) string {
	if u := d.a.Undelete; u != nil && !market.Same(b.Value.Undeletes, refOf(&u.Receipt)) {
		return "it offers a new disk instead of the kept one: ask the host to upgrade"
	}
	return ""
}

// hasOtherDisk reports whether a receipt describes a guest without the kept disk that the attempt asks for.
func (d *decider) hasOtherDisk(r *socialweb.MarketReceipt) bool {
	return compute.Undeleting(d.Contract) && !slices.Equal(r.SshHostKeys, d.a.Undelete.SSHHostKeys)
}

// recordKeepPeriod copies the disk's retention period from the guest's receipt to the status.
func (d *decider) recordKeepPeriod(r *socialweb.MarketReceipt) {
	if r.KeepSeconds != nil {
		d.status.KeepSeconds = new(int32(*r.KeepSeconds))
	}
}

// recordKeptDisk copies the time of the disk's deletion from a final receipt to the status.
func (d *decider) recordKeptDisk() {
	if d.a.Bid == nil || !d.hostConfirmedEnd() {
		return
	}
	d.status.KeptUntil = statusTime(market.KeptUntil(d.Receipt.Value))
}

// hostConfirmedEnd reports whether the receipt of the awarded bid is final.
func (d *decider) hostConfirmedEnd() bool {
	return d.Receipt != nil && d.ours(d.Receipt) && market.IsFinal(d.Receipt.Value.State)
}
