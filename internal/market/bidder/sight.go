package bidder

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Observed is what was seen for one request, in this order: our own records, the deployment,
// then what the requester says.
type Observed struct {
	Offer *v1alpha1.ComputeOffer
	Now   time.Time
	// DID of the offer's account, and Requester that of the request.
	DID, Requester string
	// Bid and Receipt are ours; nil: there is none.
	Bid     *Record[socialweb.MarketBid]
	Receipt *Record[socialweb.MarketReceipt]
	// Deployment that was made of the award; nil: there is none.
	Deployment *v1alpha1.ManagedDeployment
	// Unlinked is a deployment with the request's name that belongs to no offer, because an
	// operator has recreated it. Deployment is then nil.
	Unlinked *v1alpha1.ManagedDeployment
	// Deleted means that this process has seen the deployment being deleted, and Released that
	// it deleted the deployment because the award was released.
	Deleted, Released bool
	// Refused says why there can't be a deployment; "": none was refused.
	Refused string
	// Heard is what the requester says; nil: it wasn't listened to yet.
	Heard *Heard

	// stands is the CID of each of our records as it is there, by its collection: also of
	// what can't be read as one.
	stands map[string]string
}

// Heard is what a requester says of its request.
type Heard struct {
	// Err of a requester that can't be read: nothing is known then. Else what is nil is
	// proven not to be there.
	Err   error
	RFP   *Record[socialweb.MarketRfp]
	Award *Record[socialweb.MarketAward]
	// Sign of life of the award's holder. It is looked for where there is a guest.
	Sign *Record[socialweb.MarketRequester]
	// Since when each look has found this, where a guest's end is announced.
	Since time.Time
	// Full says why the offer has no room for the guest; "": it has.
	Full string
}

// Record is one with its reference.
type Record[T any] struct {
	Ref   market.Ref
	Value *T
}

// Next is what is to be done, one thing at a time.
type Next struct {
	// Listen to what the requester says, and decide again.
	Listen bool
	// Bid or Receipt to be written over the one that is there.
	Bid     *socialweb.MarketBid
	Receipt *socialweb.MarketReceipt
	// Withdraw deletes the bid.
	Withdraw bool
	// Create or Delete the deployment.
	Create *v1alpha1.ManagedDeployment
	Delete bool
	// Link is the Unlinked deployment with the labels and annotations to write.
	Link *v1alpha1.ManagedDeployment
	// Problem is the reason to report on the offer. Empty means that there is none.
	Problem string
	// Retry soon: the requester is waited for, and can't be read.
	Retry bool
	// TurnedAway: the offer doesn't bid, and may once it has more room, or something else.
	TurnedAway bool
	// Again is when to look, should nothing happen before; zero: never.
	Again time.Time
}
