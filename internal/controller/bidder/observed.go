package bidder

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Observed contains the inputs of a decision about one request. They are read in this order: the
// bidder's records, the deployment, and the requester's records.
type Observed struct {
	Offer *v1alpha1.ComputeOffer
	Now   time.Time
	// DID is the offer's account, and Requester is the account that wrote the rfp.
	DID, Requester string
	// Bid and Receipt are the bidder's own records. Each is nil if it does not exist.
	Bid     *Record[socialweb.MarketBid]
	Receipt *Record[socialweb.MarketReceipt]
	// Deployment is the deployment for the award, or nil.
	Deployment *v1alpha1.ManagedDeployment
	// Unlinked is a deployment with the request's name that belongs to no offer, because an
	// operator has recreated it. Deployment is then nil.
	Unlinked *v1alpha1.ManagedDeployment
	// Deleted is true if this process has seen the deployment being deleted. Released is true if
	// this process deleted the deployment because the award was released.
	Deleted, Released bool
	// LastDeployment is the deployment at the time of its deletion. It is set if Deleted is true.
	LastDeployment *v1alpha1.ManagedDeployment
	// Refused is why the API server rejected the deployment, or empty.
	Refused string
	// Remote holds the requester's records. It is nil until they are read.
	Remote *RequesterState

	// cids maps a collection to the CID of the bidder's record in it, even if that record is invalid.
	cids map[string]string
}

// RequesterState holds the requester's records for one request.
type RequesterState struct {
	// Err is set if the requester is unreadable. Otherwise, a record that was read and is nil is proven to
	// be absent.
	Err   error
	RFP   *Record[socialweb.MarketRfp]
	Award *Record[socialweb.MarketAward]
	// Heartbeat belongs to the award's holder. It is read only if a guest exists.
	Heartbeat *Record[socialweb.MarketRequester]
	// Since is when the current liveness problem was first observed, or the last wake-up if that is later. It is
	// valid only if tracksLiveness is true.
	Since time.Time
	// Disk is the kept disk that the rfp undeletes. It is nil if this installation has no such disk for the requester.
	Disk *socialweb.MarketReceipt_Disk
	// Full is why the offer has no capacity for the guest, or empty.
	Full string
}

// Record is a decoded record with its reference.
type Record[T any] struct {
	Ref   market.Ref
	Value *T
}

// Decision is the result of Decide. It contains at most one action.
type Decision struct {
	// ReadRequester asks the caller to read the requester's records and decide again.
	ReadRequester bool
	// Bid or Receipt is a record to write in place of the current one.
	Bid     *socialweb.MarketBid
	Receipt *socialweb.MarketReceipt
	// Withdraw deletes the bid.
	Withdraw bool
	// Create is a deployment to create. Delete deletes the existing one.
	Create *v1alpha1.ManagedDeployment
	Delete bool
	// KeepSeconds, if set, replaces the deployment's period for keeping its disk before Delete.
	KeepSeconds *int64
	// Link is the Unlinked deployment with the labels and annotations to write.
	Link *v1alpha1.ManagedDeployment
	// SetPower is the deployment with the power request to write.
	SetPower *v1alpha1.ManagedDeployment
	// Problem is the reason to report on the offer. Empty means that there is none.
	Problem string
	// Retry requeues the request with backoff, for example because the requester is unreadable.
	Retry bool
	// Declined means that the offer does not bid now, but may bid when its spec or free capacity changes.
	Declined bool
	// RequeueAt is the time of the next reconcile. Zero means no requeue.
	RequeueAt time.Time
}
