package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RecordReference is a record at one of its states.
type RecordReference struct {
	// uri is the record's at-uri.
	// +required
	URI string `json:"uri"`
	// cid is the content identifier of the state.
	// +required
	CID string `json:"cid"`
}

// ContractEndpoint is where a port of a guest is reached.
type ContractEndpoint struct {
	// name of the port: ssh, or as spec.ports has it.
	// +required
	Name string `json:"name"`
	// address is a host name or an IP address, at most 253 bytes.
	// +required
	Address string `json:"address"`
	// port at the address, 1 to 65535.
	// +required
	Port int32 `json:"port"`
}

// ContractAttempt is one request for proposals and what was decided about it. Every
// decision stands here before it stands in a record.
type ContractAttempt struct {
	// number of the attempt, from 1 on.
	// +required
	Number int32 `json:"number"`
	// repo is the AtprotoRepo that the records are written by.
	// +required
	Repo string `json:"repo"`
	// did is the account of repo.
	// +required
	DID string `json:"did"`
	// holder is the key of the record that is the requester's sign of life.
	// +required
	Holder string `json:"holder"`
	// startedAt is when the attempt began.
	// +required
	StartedAt metav1.Time `json:"startedAt"`
	// readyWithinSeconds is how long bids are waited for, and then the guest.
	// +required
	ReadyWithinSeconds int32 `json:"readyWithinSeconds"`
	// authorizedKey is the line of an authorized_keys file that opens the guest, of this
	// attempt alone.
	// +required
	AuthorizedKey string `json:"authorizedKey"`
	// rfp is the request for proposals.
	// +required
	RFP RecordReference `json:"rfp"`
	// bid that was taken. Absent: none was yet.
	// +optional
	Bid *RecordReference `json:"bid,omitempty"`
	// awardedAt is when the bid was taken.
	// +optional
	AwardedAt *metav1.Time `json:"awardedAt,omitempty"`
	// closedAt is when the attempt was given up, or the guest given back.
	// +optional
	ClosedAt *metav1.Time `json:"closedAt,omitempty"`
	// closedBecause says why, at most 1024 bytes. It is public.
	// +optional
	ClosedBecause string `json:"closedBecause,omitempty"`
	// outcome that the contract has once the closed attempt has come to rest: Released or
	// Failed. Empty: another attempt follows, if there is somebody left to ask.
	// +optional
	Outcome ComputeContractPhase `json:"outcome,omitempty"`
	// bids that were considered, and why they lost, for people: at most 64.
	// +optional
	// +listType=atomic
	Bids []ConsideredBid `json:"bids,omitempty"`
	// failedBidders are the accounts (DIDs) that have failed this contract, in this
	// attempt and before. They aren't asked again. At most 64.
	// +optional
	// +listType=atomic
	FailedBidders []string `json:"failedBidders,omitempty"`
	// subject identifies the contract in the award. It is absent if no deployment owns the
	// ComputeContract.
	// +optional
	Subject *AwardSubject `json:"subject,omitempty"`
}

// ConsideredBid is a bid as it was judged.
type ConsideredBid struct {
	// bidder is the account (DID) that made it.
	// +required
	Bidder string `json:"bidder"`
	// price in words, as the bid has it.
	// +optional
	Price string `json:"price,omitempty"`
	// lost says why it wasn't taken, at most 1024 bytes. Empty: it was.
	// +optional
	Lost string `json:"lost,omitempty"`
}
