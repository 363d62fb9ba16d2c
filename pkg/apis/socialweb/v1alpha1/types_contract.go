package v1alpha1

// ContractState is what the composer wants of a contract.
// +enum
type ContractState string

const (
	// ContractStaged declares a contract without asking for it: no
	// ComputeContract exists and no request for proposals is sent.
	ContractStaged ContractState = "Staged"
	// ContractRequested asks for the contract: a ComputeContract exists for it.
	ContractRequested ContractState = "Requested"
	// ContractReleased gives the contract back.
	ContractReleased ContractState = "Released"
)

// ReplacePolicy says after what another guest follows the one of a contract.
// +enum
type ReplacePolicy string

const (
	// ReplaceNever leaves a contract that has failed, or was declared otherwise, as it is.
	ReplaceNever ReplacePolicy = "Never"
	// ReplaceOnFailure requests it anew once it has failed.
	ReplaceOnFailure ReplacePolicy = "OnFailure"
	// ReplaceOnChange does so, too, once it is declared otherwise: the guest of before goes when
	// the next is ready.
	ReplaceOnChange ReplacePolicy = "OnChange"
)

// ContractPhase is what became of a contract.
// +enum
type ContractPhase string

const (
	// ContractPhaseStaged says that the contract is declared only.
	ContractPhaseStaged ContractPhase = "Staged"
	// ContractPhaseRequesting says that a bidder is being looked for.
	ContractPhaseRequesting ContractPhase = "Requesting"
	// ContractPhaseDeployed says that a bidder holds the contract.
	ContractPhaseDeployed ContractPhase = "Deployed"
	// ContractPhaseReleasing says that the contract is being given back.
	ContractPhaseReleasing ContractPhase = "Releasing"
	// ContractPhaseReleased says that the contract was given back. It is final
	// until the contract is staged again.
	ContractPhaseReleased ContractPhase = "Released"
	// ContractPhaseFailed says that no bidder fulfilled the contract. It is final
	// until the contract is staged again.
	ContractPhaseFailed ContractPhase = "Failed"
)

// Contract declares one contract of a deployment. All of it is published in the
// record: nothing secret belongs here, see spec.secrets.
type Contract struct {
	// name of the contract, unique within the deployment: a DNS-1123 label (lower
	// case letters, digits and '-', at most 63 characters).
	// +required
	Name string `json:"name"`
	// state that is wanted: Staged (the default) declares the contract and sends
	// nothing, Requested looks for a bidder, Released gives the contract back.
	// +optional
	// +default="Staged"
	State ContractState `json:"state,omitempty"`
	// vmName is the name that the guest shall have, at most 253 bytes: a DNS-1123
	// subdomain.
	// +optional
	VMName string `json:"vmName,omitempty"`
	// bidderDids are the accounts (DIDs) whose bids are considered. Empty: those
	// that the installation admits.
	// At most 64, each at most 2048 bytes, none twice.
	// +optional
	// +listType=atomic
	BidderDIDs []string `json:"bidderDids,omitempty"`
	// denyBidderDids are the accounts (DIDs) whose bids are refused. At most 64,
	// each at most 2048 bytes, none twice, none that is in bidderDids.
	// +optional
	// +listType=atomic
	DenyBidderDIDs []string `json:"denyBidderDids,omitempty"`
	// sshAuthorizedKeys are public keys, in the form of a line of an
	// authorized_keys file, that may log in to the guest. At most 64, each at most
	// 8192 bytes.
	// +optional
	// +listType=atomic
	SSHAuthorizedKeys []string `json:"sshAuthorizedKeys,omitempty"`
	// userData is handed to the guest at its first start (cloud-init), at most
	// 65536 bytes. It is public: everybody can read it in the record.
	// +optional
	UserData string `json:"userData,omitempty"`
	// policy is the name of the policy that chooses among the bids, at most 253
	// bytes: first (the default), cheapest or prefer, or another fulfiller's own.
	// +optional
	Policy string `json:"policy,omitempty"`
	// policyArgs are the arguments of the policy, in order: at most 64 strings,
	// each at most 1024 bytes. What they mean is the policy's affair.
	// +optional
	// +listType=atomic
	PolicyArgs []string `json:"policyArgs,omitempty"`
	// vmReadyTimeoutSec is how long the guest may take to become ready, in
	// seconds, 1 to 86400. Absent: the fulfiller's own limit.
	// +optional
	VMReadyTimeoutSec *int32 `json:"vmReadyTimeoutSec,omitempty"`
	// resources that the guest needs at least. Absent, in whole or in part: the
	// bidder's choice.
	// +optional
	Resources *ComputeResources `json:"resources,omitempty"`
	// image that the guest starts from, by the name that bidders offer it by, at most
	// 2048 bytes. Empty: the bidder's first.
	// +optional
	Image string `json:"image,omitempty"`
	// replace says after what another guest follows, which begins with a new disk: Never (the
	// default), OnFailure, for instance because the bidder has drained the host, at most once in
	// 10 minutes, or OnChange: after a failure, too, and when the contract is declared otherwise
	// than it was requested. The guest of before then stays until the next is ready.
	// +optional
	Replace ReplacePolicy `json:"replace,omitempty"`
	// ports that the guest serves beside ssh, over TCP: at most 32, their names unique.
	// Each is reached at the endpoint of its name.
	// +optional
	// +listType=map
	// +listMapKey=name
	Ports []ContractPort `json:"ports,omitempty"`
	// computeKind is the kind of guest, at most 64 bytes. Only vm, the default, is supported. A
	// contract of any other kind is shown but not requested.
	// +optional
	ComputeKind string `json:"computeKind,omitempty"`
}

// ContractPort is a port that a guest serves.
type ContractPort struct {
	// name of the port: a DNS-1123 label other than ssh.
	// +required
	Name string `json:"name"`
	// port within the guest, 1 to 65535.
	// +required
	Port int32 `json:"port"`
}

// ContractStatus is what became of one declared contract. It is published in the
// record.
type ContractStatus struct {
	// name of the contract in spec.contracts.
	// +required
	Name string `json:"name"`
	// phase of the contract: Staged, Requesting, Deployed, Releasing, Released or
	// Failed.
	// +required
	Phase ContractPhase `json:"phase"`
	// winner is the account (DID) of the bidder that holds the contract.
	// +optional
	Winner string `json:"winner,omitempty"`
	// receipt is the at-uri of the record in which the bidder confirms the
	// contract.
	// +optional
	Receipt string `json:"receipt,omitempty"`
	// message says in words what the phase doesn't, at most 1024 bytes. Nothing
	// secret belongs in it.
	// +optional
	Message string `json:"message,omitempty"`
}

// ContractSecret names the Secret of one contract. It is never published.
type ContractSecret struct {
	// contract is the name of the contract in spec.contracts.
	// +required
	Contract string `json:"contract"`
	// secretRef is the Secret whose data the guest gets.
	// +required
	SecretRef SecretReference `json:"secretRef"`
	// recipient is a fingerprint of who was agreed to get the Secret: the contract's
	// bidders, keys, user data, policy and image. The server sets it where a write through
	// the API binds the Secret or changes those. Where the record was changed elsewhere it
	// is another than the contract's, and the contract waits.
	// +optional
	Recipient string `json:"recipient,omitempty"`
}

// SecretReference names a Secret.
type SecretReference struct {
	// name of the Secret.
	// +required
	Name string `json:"name"`
	// namespace of the Secret. Empty: the fulfiller's own namespace.
	// +optional
	Namespace string `json:"namespace,omitempty"`
}
