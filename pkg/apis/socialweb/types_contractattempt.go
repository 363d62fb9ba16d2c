package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RecordReference identifies a specific version of a record.
type RecordReference struct {
	// uri is the record's at-uri.
	URI string
	// cid is the content identifier of the record version.
	CID string
}

// ContractEndpoint is the address at which a port of a guest is reachable.
type ContractEndpoint struct {
	// name of the port: ssh, or a name from spec.ports.
	Name string
	// address is a host name or an IP address, at most 253 bytes.
	Address string
	// port is the port number at the address, 1 to 65535.
	Port int32
}

// ContractAttempt is one request for proposals and the decisions made about it. Each decision is
// persisted here before it is written to a record.
type ContractAttempt struct {
	// number of the attempt, starting at 1.
	Number int32
	// repo is the AtprotoRepo through which the records are written.
	Repo string
	// did is the DID of the AtprotoRepo's account.
	DID string
	// holder is the key of the requester's heartbeat record.
	Holder string
	// startedAt is when the attempt began.
	StartedAt metav1.Time
	// readyWithinSeconds is how long the requester waits for bids. After accepting a bid, the
	// requester waits equally long for the guest.
	ReadyWithinSeconds int32
	// authorizedKey is the authorized_keys line that grants access to the guest. It is unique to this
	// attempt.
	AuthorizedKey string
	// rfp is the request for proposals.
	RFP RecordReference
	// bid is the accepted bid. It is absent until a bid is accepted.
	Bid *RecordReference
	// awardedAt is when the bid was accepted.
	AwardedAt *metav1.Time
	// closedAt is when the attempt was abandoned or the guest was released.
	ClosedAt *metav1.Time
	// closedBecause is the reason why the attempt was closed, at most 1024 bytes. It is public.
	ClosedBecause string
	// outcome is the phase that the contract enters when the attempt finishes closing: Released or Failed.
	// If empty, another attempt follows, provided that an eligible bidder remains.
	Outcome ComputeContractPhase
	// bids lists the bids that were considered and why they lost, at most 64. It is informational.
	Bids []ConsideredBid
	// failedBidders lists up to 64 accounts (DIDs) that failed to fulfill the contract in this
	// attempt or an earlier one. They are excluded from later attempts.
	FailedBidders []string
	// subject tells readers of the award which contract the guest is for. It is absent if no
	// deployment owns the ComputeContract.
	Subject *AwardSubject
	// power contains the power settings that are published in the award. It is absent if all values
	// are the defaults.
	Power *AwardPower
	// stopDeferred is true if a stop was requested before the guest was configured. The guest is stopped
	// after its user data finishes.
	StopDeferred bool
	// peersDigest is the digest of the list of peers that the guest most recently received.
	PeersDigest string
	// undelete is set if the rfp asks for the kept disk of an ended guest.
	Undelete *AttemptUndelete
	// closedReason tells programs why the attempt was closed: Released (on request), PoweredOff,
	// HostEnded or Failed.
	ClosedReason string
	// noOffering is true while none of the bidders that were asked has published an offering.
	NoOffering bool
	// mayBeFull is true if a bidder has not bid although its offering fits the request, or if
	// the guest that this contract replaces holds a declared port on the bidder's machine.
	MayBeFull bool
	// endUnconfirmed is true if the contract has finished although its host has not confirmed the end of
	// the guest.
	EndUnconfirmed bool
}

// ConsideredBid is the result of evaluating a bid.
type ConsideredBid struct {
	// bidder is the account (DID) that made the bid.
	Bidder string
	// price is the price of the bid in human-readable form.
	Price string
	// lost is the reason why the bid was not accepted, at most 1024 bytes. It is empty for the accepted
	// bid.
	Lost string
}

// AttemptUndelete identifies the kept disk that an attempt asks for.
type AttemptUndelete struct {
	// receipt is the final receipt of the guest that had the disk.
	Receipt RecordReference
	// sshHostKeys are the host keys of the guest that had the disk. The new receipt must contain
	// the same keys. The list is empty if the guest was already running when it was adopted.
	SSHHostKeys []string
}
