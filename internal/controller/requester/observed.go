package requester

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Rules defines the bidders, prices and addresses that the installation allows.
type Rules struct {
	// Bidders lists the DIDs that may bid on a contract that names no bidders. The entry "*" admits
	// any account. The entry market.Vouched admits the accounts for which the contract's account
	// has vouched. Neither of these entries applies to a contract with a Secret or data.
	Bidders []string
	// MaxPrice is the price limit for one guest.
	MaxPrice market.Price
	// AllowPrivate allows guests at loopback, link-local and private addresses.
	AllowPrivate bool
}

// Observed contains the inputs of a decision about one contract. The inputs are read after the
// contract's records are written.
type Observed struct {
	Contract *v1alpha1.ComputeContract
	Now      time.Time
	// AwakeSince is when the requester started or its machine last woke up. No timeout starts earlier.
	AwakeSince time.Time
	// Account is the account that publishes the contract's request. If it is nil, NoAccount
	// contains the reason.
	Account   *Account
	NoAccount string
	// Authority is the public key of the contract's SSH certificate authority.
	Authority string
	// Vouched lists the accounts that may bid because the contract's account has vouched for them.
	// VouchesPending is true if that list is not known yet.
	Vouched        []string
	VouchesPending bool
	// Bids are the bids on the open rfp.
	Bids []Bid
	// Offerings maps a bidder's DID to its offering record. The value is nil if the bidder has no
	// such record. The map normally covers only the bidders that have not bid. If the contract
	// requires a feature, the map also covers the other bidders.
	Offerings map[string]*socialweb.MarketOffering
	// Early is true if the bids were read during bidWindow, so Offerings lacks the bidders that have not bid.
	Early bool
	// Receipt is the winner's receipt. If it is nil, ReceiptRead shows whether the receipt is
	// absent or could not be read.
	Receipt *Receipt
	// ReceiptRead is true if the bidder's PDS returned a valid receipt or proved that there is none.
	ReceiptRead bool
	// HostOutage is the reason for HostReachable=False, or "".
	HostOutage string
	// Late is true if a record of the attempt was just written, so bidders have had no time to respond.
	Late bool
	// Diverged is set if the repository contradicts the contract's status.
	Diverged *Divergence
	// AwardRev is set if the award was rewritten. It is the revision that was written to the
	// award's subject field.
	AwardRev string
	// Withdrawn is true if the awarded bid was deleted or changed.
	Withdrawn bool
	// Guest is the status that the guest returned, or nil. GuestErr is set if the call failed.
	Guest    *guest.Status
	GuestErr error
	// LoginErr is the error of the login that precedes accepting a receipt or a new address.
	LoginErr error
	// InvalidReceipt is set if the lexicon or the API server rejects the bidder's receipt.
	InvalidReceipt bool
	// Reachable is the result of probing the guest, or nil if there is none yet.
	Reachable *bool
	// Maintenance is the mode that a reachable guest reports.
	Maintenance guest.Maintenance
	// Failure is set while the probes fail.
	Failure *Failure
	// WriteErr is why the records could not be written. If it is set, only conditions change.
	WriteErr error
	// ReadOnly is set if the attempt's AtprotoRepo is missing or has no write access.
	ReadOnly bool
	// SecretErr is why the Secret of a Pending contract cannot be read.
	SecretErr error
	// PortHolder is the host on which an earlier guest of the same contract holds a declared port, or "".
	PortHolder string
	// PowerSupported reports whether the winning bidder supports power requests. It is nil if that
	// is unknown.
	PowerSupported *bool
	// AwaitsPeers is true if the guest has peers, and the delivery controller has not tried to give it their list.
	AwaitsPeers bool
	// OwnShortage says why the requester's own offer has no room for the guest. It is empty if that is unknown.
	OwnShortage string
	// OwnShortageStays is true if the end of the guest that this one replaces would not make enough room.
	OwnShortageStays bool
	// PrivateBidders lists the bidders whose records cannot be read because their accounts are at
	// private addresses.
	PrivateBidders []string
}

// Failure is a period in which a guest has failed every probe.
type Failure struct {
	// Since is when the guest was first found to be unreachable. Last is when the latest probe
	// failed.
	Since, Last time.Time
}

// Account describes a writable AtprotoRepo.
type Account struct {
	// Repo is the name of the AtprotoRepo, and DID identifies its account.
	Repo, DID string
	// Holder is the record key of the requester's heartbeat. It is the UID of the AtprotoRepo.
	Holder string
	// HasExecutor is true if any installation has registered as the account's executor.
	HasExecutor bool
}

// Bid is a bid record with its reference and its bidder.
type Bid struct {
	Ref   market.Ref
	DID   string
	Value *socialweb.MarketBid
}

// Receipt is a receipt record with its reference.
type Receipt struct {
	Ref   market.Ref
	Value *socialweb.MarketReceipt
}
