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
	// Guests contains all cached deployments of the offer.
	Guests []*v1alpha1.ManagedDeployment
	// Unlinked is set if a deployment is named after the request but belongs to no offer. This
	// happens when an operator has recreated the deployment. In that case, the Deployment field is
	// nil.
	Unlinked *v1alpha1.ManagedDeployment
	// Deleted is true if this process has seen the deployment being deleted. Released is true if
	// this process deleted the deployment because the award was released.
	Deleted, Released bool
	// LastDeployment is the deployment at the time of its deletion. It is set if Deleted is true.
	LastDeployment *v1alpha1.ManagedDeployment
	// Refused is the reason why the API server rejected the deployment. It is empty if there was no
	// rejection.
	Refused string
	// Remote holds the requester's records. It is nil until they are read.
	Remote *RequesterState

	// cids maps a collection to the CID of the bidder's record in it, even if that record is invalid.
	cids map[string]string
}

// RequesterState holds the requester's records for one request.
type RequesterState struct {
	// Err is set if the requester's repository cannot be read. If Err is nil, then a nil record
	// proves that the record does not exist.
	Err   error
	RFP   *Record[socialweb.MarketRfp]
	Award *Record[socialweb.MarketAward]
	// Heartbeat is the heartbeat record of the installation that holds the award. It is read only
	// if a guest exists.
	Heartbeat *Record[socialweb.MarketRequester]
	// MayHaveMoved is true while the directory is down. The records may then be a stale copy at a former PDS.
	MayHaveMoved bool
	// Since is the time at which the current liveness problem was first observed. If the host woke
	// from sleep later, Since is the time of the wake-up instead. The field is valid only if
	// tracksLiveness returns true.
	Since time.Time
	// Disk is the kept disk that the rfp asks to undelete. It is nil if this installation has no
	// such disk for the requester.
	Disk *socialweb.MarketReceipt_Disk
	// Full is the reason why the offer cannot accept the guest now: it lacks capacity, its provider
	// is not working, or its guests are unreachable. It is empty if the offer can accept the guest.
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
	// Bid and Receipt, if set, are records to write in place of the current ones.
	Bid     *socialweb.MarketBid
	Receipt *socialweb.MarketReceipt
	// Withdraw deletes the bid.
	Withdraw bool
	// Create, if set, is a deployment to create. If Delete is true, the existing deployment is
	// deleted.
	Create *v1alpha1.ManagedDeployment
	Delete bool
	// KeepSeconds, if set, is a new retention period for the disk. It is written to the deployment
	// before the deployment is deleted.
	KeepSeconds *int64
	// Link, if set, is a copy of Observed.Unlinked with the labels and annotations that attach it
	// to the offer.
	Link *v1alpha1.ManagedDeployment
	// SetPower, if set, is a copy of the deployment with a new power request to write.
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
