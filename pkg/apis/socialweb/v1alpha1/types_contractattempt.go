package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RecordReference identifies a specific version of a record.
type RecordReference struct {
	// uri is the record's at-uri.
	// +required
	URI string `json:"uri"`
	// cid is the content identifier of the record version.
	// +required
	CID string `json:"cid"`
}

// ContractEndpoint is the address at which a port of a guest is reachable.
type ContractEndpoint struct {
	// name of the port: ssh, or a name from spec.ports.
	// +required
	Name string `json:"name"`
	// address is a host name or an IP address, at most 253 bytes.
	// +required
	Address string `json:"address"`
	// port is the port number at the address, 1 to 65535.
	// +required
	Port int32 `json:"port"`
}

// ContractAttempt is one request for proposals and the decisions made about it. Each decision is
// persisted here before it is written to a record.
type ContractAttempt struct {
	// number of the attempt, starting at 1.
	// +required
	Number int32 `json:"number"`
	// repo is the AtprotoRepo through which the records are written.
	// +required
	Repo string `json:"repo"`
	// did is the DID of the AtprotoRepo's account.
	// +required
	DID string `json:"did"`
	// holder is the key of the requester's heartbeat record.
	// +required
	Holder string `json:"holder"`
	// startedAt is when the attempt began.
	// +required
	StartedAt metav1.Time `json:"startedAt"`
	// readyWithinSeconds is how long the requester waits for bids. After accepting a bid, the
	// requester waits equally long for the guest.
	// +required
	ReadyWithinSeconds int32 `json:"readyWithinSeconds"`
	// authorizedKey is the authorized_keys line that grants access to the guest. It is unique to this
	// attempt.
	// +required
	AuthorizedKey string `json:"authorizedKey"`
	// rfp is the request for proposals.
	// +required
	RFP RecordReference `json:"rfp"`
	// bid is the accepted bid. It is absent until a bid is accepted.
	// +optional
	Bid *RecordReference `json:"bid,omitempty"`
	// awardedAt is when the bid was accepted.
	// +optional
	AwardedAt *metav1.Time `json:"awardedAt,omitempty"`
	// closedAt is when the attempt was abandoned or the guest was released.
	// +optional
	ClosedAt *metav1.Time `json:"closedAt,omitempty"`
	// closedBecause is the reason why the attempt was closed, at most 1024 bytes. It is public.
	// +optional
	ClosedBecause string `json:"closedBecause,omitempty"`
	// outcome is the phase that the contract enters when the attempt finishes closing: Released or Failed.
	// If empty, another attempt follows, provided that an eligible bidder remains.
	// +optional
	Outcome ComputeContractPhase `json:"outcome,omitempty"`
	// bids lists the bids that were considered and why they lost, at most 64. It is informational.
	// +optional
	// +listType=atomic
	Bids []ConsideredBid `json:"bids,omitempty"`
	// failedBidders lists up to 64 accounts (DIDs) that failed to fulfill the contract in this
	// attempt or an earlier one. They are excluded from later attempts.
	// +optional
	// +listType=atomic
	FailedBidders []string `json:"failedBidders,omitempty"`
	// subject tells readers of the award which contract the guest is for. It is absent if no
	// deployment owns the ComputeContract.
	// +optional
	Subject *AwardSubject `json:"subject,omitempty"`
	// power contains the power settings that are published in the award. It is absent if all values
	// are the defaults.
	// +optional
	Power *AwardPower `json:"power,omitempty"`
	// stopDeferred is true if a stop was requested before the guest was configured. The guest is stopped
	// after its user data finishes.
	// +optional
	StopDeferred bool `json:"stopDeferred,omitempty"`
	// peersDigest is the digest of the list of peers that the guest most recently received. It is "interim"
	// while other guests of the deployment are still being requested.
	// +optional
	PeersDigest string `json:"peersDigest,omitempty"`
	// keysDigest identifies the list of SSH keys that the condition KeysCurrent describes.
	// +optional
	KeysDigest string `json:"keysDigest,omitempty"`
	// undelete is set if the rfp asks for the kept disk of an ended guest.
	// +optional
	Undelete *AttemptUndelete `json:"undelete,omitempty"`
	// closedReason tells programs why the attempt was closed: Released (on request), PoweredOff,
	// HostEnded or Failed.
	// +optional
	ClosedReason string `json:"closedReason,omitempty"`
	// noOffering is true while none of the bidders that were asked has published an offering.
	// +optional
	NoOffering bool `json:"noOffering,omitempty"`
	// mayBeFull is true if a bidder has not bid although its offering fits the request, or if
	// the guest that this contract replaces holds a declared port on the bidder's machine.
	// +optional
	MayBeFull bool `json:"mayBeFull,omitempty"`
	// endUnconfirmed is true if the contract has finished although its host has not confirmed the end of
	// the guest.
	// +optional
	EndUnconfirmed bool `json:"endUnconfirmed,omitempty"`
	// stopOutcome tells whether a backup has preceded the stop that power requests: BackedUp or NotBackedUp.
	// It is absent if the user has skipped that backup, or if the outcome is unknown.
	// +optional
	StopOutcome StopOutcome `json:"stopOutcome,omitempty"`
	// backupStart is set if a guest that was off has been started for its last backup.
	// +optional
	BackupStart *BackupStart `json:"backupStart,omitempty"`
}

// StopOutcome tells whether a guest with data was backed up before it was stopped.
// +enum
type StopOutcome string

const (
	// StopBackedUp means that status.data.stopBackup has the guest's last write.
	StopBackedUp StopOutcome = "BackedUp"
	// StopNotBackedUp means that the backup has failed or was impossible.
	StopNotBackedUp StopOutcome = "NotBackedUp"
)

// BackupStart describes the start of a guest for its last backup. The guest runs for at most ten minutes.
type BackupStart struct {
	// at is when the start was requested.
	// +required
	At metav1.Time `json:"at"`
	// request identifies the stop, the move or the release that needs the backup. Each starts the guest once.
	// +required
	Request string `json:"request"`
}

// ConsideredBid is the result of evaluating a bid.
type ConsideredBid struct {
	// bidder is the account (DID) that made the bid.
	// +required
	Bidder string `json:"bidder"`
	// price is the price of the bid in human-readable form.
	// +optional
	Price string `json:"price,omitempty"`
	// lost is the reason why the bid was not accepted, at most 1024 bytes. It is empty for the accepted
	// bid.
	// +optional
	Lost string `json:"lost,omitempty"`
}

// AttemptUndelete identifies the kept disk that an attempt asks for.
type AttemptUndelete struct {
	// receipt is the final receipt of the guest that had the disk.
	// +required
	Receipt RecordReference `json:"receipt"`
	// sshHostKeys are the host keys of the guest that had the disk. The new receipt must contain
	// the same keys. The list is empty if the guest was already running when it was adopted.
	// +optional
	// +listType=atomic
	SSHHostKeys []string `json:"sshHostKeys,omitempty"`
}
