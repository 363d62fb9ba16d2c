package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RecordReference is a record at one of its states.
type RecordReference struct {
	// uri is the record's at-uri.
	URI string
	// cid is the content identifier of the state.
	CID string
}

// ContractEndpoint is where a port of a guest is reached.
type ContractEndpoint struct {
	// name of the port: ssh, or as spec.ports has it.
	Name string
	// address is a host name or an IP address, at most 253 bytes.
	Address string
	// port at the address, 1 to 65535.
	Port int32
}

// ContractAttempt is one request for proposals and what was decided about it. Every
// decision stands here before it stands in a record.
type ContractAttempt struct {
	// number of the attempt, from 1 on.
	Number int32
	// repo is the AtprotoRepo that the records are written by.
	Repo string
	// did is the account of repo.
	DID string
	// holder is the key of the record that is the requester's sign of life.
	Holder string
	// startedAt is when the attempt began.
	StartedAt metav1.Time
	// readyWithinSeconds is how long bids are waited for, and then the guest.
	ReadyWithinSeconds int32
	// authorizedKey is the line of an authorized_keys file that opens the guest, of this
	// attempt alone.
	AuthorizedKey string
	// rfp is the request for proposals.
	RFP RecordReference
	// bid that was taken. Absent: none was yet.
	Bid *RecordReference
	// awardedAt is when the bid was taken.
	AwardedAt *metav1.Time
	// closedAt is when the attempt was given up, or the guest given back.
	ClosedAt *metav1.Time
	// closedBecause says why, at most 1024 bytes. It is public.
	ClosedBecause string
	// outcome that the contract has once the closed attempt has come to rest: Released or
	// Failed. Empty: another attempt follows, if there is somebody left to ask.
	Outcome ComputeContractPhase
	// bids that were considered, and why they lost, for people: at most 64.
	Bids []ConsideredBid
	// failedBidders are the accounts (DIDs) that have failed this contract, in this
	// attempt and before. They aren't asked again. At most 64.
	FailedBidders []string
	// Subject identifies the contract in the award. It is absent if no deployment owns the
	// ComputeContract.
	Subject *AwardSubject
}

// ConsideredBid is a bid as it was judged.
type ConsideredBid struct {
	// bidder is the account (DID) that made it.
	Bidder string
	// price in words, as the bid has it.
	Price string
	// lost says why it wasn't taken, at most 1024 bytes. Empty: it was.
	Lost string
}
