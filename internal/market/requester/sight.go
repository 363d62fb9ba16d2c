package requester

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Rules are what an installation allows.
type Rules struct {
	// Bidders (DIDs) whose bids are considered where a contract names none. "*" admits
	// anybody, but gives nobody a Secret.
	Bidders []string
	// MaxPrice of a guest.
	MaxPrice market.Price
	// AllowPrivate allows guests at loopback, link-local and private addresses.
	AllowPrivate bool
}

// Observed is what was seen for one contract, after the records that its status has decided
// were written.
type Observed struct {
	Contract *v1alpha1.ComputeContract
	Now      time.Time
	// Account by which the contract asks; nil: there is none, NoAccount says why.
	Account   *Account
	NoAccount string
	// Authority is the public key that signs for the contract.
	Authority string
	// Bids for the open request.
	Bids []Bid
	// Offerings of those that were asked and have not bid, by DID; nil: it has none.
	Offerings map[string]*socialweb.MarketOffering
	// Receipt of the bid that was taken; nil: see ReceiptRead.
	Receipt *Receipt
	// ReceiptRead tells that the bidder's PDS has answered, with something that is a receipt
	// or a proof that there is none.
	ReceiptRead bool
	// Late tells that a record of the attempt was written only now: nobody can have answered
	// it before.
	Late bool
	// Diverged is set if the repository contradicts the contract's status.
	Diverged *Divergence
	// AwardRev is set if the award was rewritten with this revision in its subject.
	AwardRev string
	// Withdrawn tells that the bid that was taken isn't there any more as it was.
	Withdrawn bool
	// Guest as it answered; nil: it wasn't asked. GuestErr: it couldn't be.
	Guest    *guest.Status
	GuestErr error
	// LoginErr is the error of the login that precedes accepting a receipt.
	LoginErr error
	// InvalidReceipt is set if the lexicon or the API server rejects the bidder's receipt.
	InvalidReceipt bool
	// Reachable is the result of probing the guest, or nil if there is none yet.
	Reachable *bool
	// WriteErr is why the records could not be written. If it is set, only conditions change.
	WriteErr error
	// ReadOnly is set if the attempt's AtprotoRepo is missing or has no write access.
	ReadOnly bool
	// SecretErr is why the Secret of a Pending contract cannot be read.
	SecretErr error
	// PrivateBidders cannot be read because their accounts are at private addresses.
	PrivateBidders []string
}

// Account is that of an AtprotoRepo that can be written.
type Account struct {
	// Repo is the name of the AtprotoRepo, and DID its account.
	Repo, DID string
	// Holder is the key of the requester's sign of life: the uid of the AtprotoRepo.
	Holder string
	// HasExecutor is true if any installation has claimed the account.
	HasExecutor bool
}

// Bid for a request.
type Bid struct {
	Ref   market.Ref
	DID   string
	Value *socialweb.MarketBid
}

// Receipt of a bid.
type Receipt struct {
	Ref   market.Ref
	Value *socialweb.MarketReceipt
}
