package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ComputeContractPhase is the lifecycle phase of a ComputeContract.
// +enum
type ComputeContractPhase string

const (
	// ComputePending means that no fulfiller has claimed the contract.
	ComputePending ComputeContractPhase = "Pending"
	// ComputeRequesting means that a fulfiller is searching for a bidder.
	ComputeRequesting ComputeContractPhase = "Requesting"
	// ComputeHeld means that a bidder holds the contract and the guest exists.
	ComputeHeld ComputeContractPhase = "Held"
	// ComputeReleasing means that the contract is being released.
	ComputeReleasing ComputeContractPhase = "Releasing"
	// ComputeReleased means that the contract was released and has no running guest. This phase is final.
	ComputeReleased ComputeContractPhase = "Released"
	// ComputeFailed means that the contract was not fulfilled and has no running guest. This phase is
	// final.
	ComputeFailed ComputeContractPhase = "Failed"
)

// +genclient
// +genclient:nonNamespaced
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ComputeContract is a request for one guest. A controller that handles such requests, such as the
// built-in requester, is called a fulfiller. It claims the contract by changing the phase from
// Pending to Requesting. That update is conditional on the resourceVersion. The fulfiller then
// finds a bidder and reports the result in the status.
type ComputeContract struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec describes the requested guest. It is immutable, except for release, powerState, restartToken,
	// onPowerOff, data, backup, dataRole and checks.
	// +optional
	Spec ComputeContractSpec `json:"spec,omitempty"`
	// status is the observed state of the contract. The fulfiller writes it.
	// +optional
	Status ComputeContractStatus `json:"status,omitempty"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ComputeContractList is a list of ComputeContracts.
type ComputeContractList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list's metadata.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`
	// items is the list of objects.
	Items []ComputeContract `json:"items"`
}

// ComputeContractSpec describes the requested guest. Fields that it shares with a deployment's
// contract have the same meaning and limits.
type ComputeContractSpec struct {
	// vmName is the name of the guest, a DNS-1123 subdomain of at most 253 bytes.
	// +optional
	VMName string `json:"vmName,omitempty"`
	// bidderDids are the accounts (DIDs) whose bids are considered. If empty, the contract does not
	// restrict bidders. At most 64 unique entries are allowed, each at most 2048 bytes.
	// +optional
	// +listType=atomic
	BidderDIDs []string `json:"bidderDids,omitempty"`
	// denyBidderDids are the accounts (DIDs) whose bids are rejected. At most 64 unique entries are
	// allowed, each at most 2048 bytes. An entry must not also be in bidderDids.
	// +optional
	// +listType=atomic
	DenyBidderDIDs []string `json:"denyBidderDids,omitempty"`
	// sshAuthorizedKeys lists the public keys that can log in to the guest, in authorized_keys format. At
	// most 64 keys are allowed, each at most 8192 bytes.
	// +optional
	// +listType=atomic
	SSHAuthorizedKeys []string `json:"sshAuthorizedKeys,omitempty"`
	// userData is the cloud-init data that the guest receives on first boot, at most 65536 bytes.
	// +optional
	UserData string `json:"userData,omitempty"`
	// policy names the policy that chooses among the bids. The name is at most 253 bytes long. If
	// it is empty, the fulfiller uses its default policy.
	// +optional
	Policy string `json:"policy,omitempty"`
	// policyArgs are the arguments of the policy, in order: at most 64 strings,
	// each at most 1024 bytes.
	// +optional
	// +listType=atomic
	PolicyArgs []string `json:"policyArgs,omitempty"`
	// vmReadyTimeoutSec is how many seconds the guest may take to become ready. The range is 1 to
	// 86400. If omitted, the fulfiller uses its default timeout.
	// +optional
	VMReadyTimeoutSec *int32 `json:"vmReadyTimeoutSec,omitempty"`
	// secretsRef names the Secret whose data is delivered to the guest.
	// +optional
	SecretsRef *SecretReference `json:"secretsRef,omitempty"`
	// resources specifies the resources that the guest requires. The fulfiller chooses any omitted value.
	// +optional
	Resources *ComputeResources `json:"resources,omitempty"`
	// image is the image that the guest starts from, at most 2048 bytes. If empty, the fulfiller uses its
	// default image.
	// +optional
	Image string `json:"image,omitempty"`
	// architecture is the processor architecture that the guest must have: amd64 or arm64.
	// +optional
	Architecture string `json:"architecture,omitempty"`
	// isolation, if set to vm, requires a virtual machine with hardware virtualization.
	// +optional
	Isolation string `json:"isolation,omitempty"`
	// ports lists up to 32 TCP ports that the guest exposes in addition to SSH. Their names must be
	// unique. Each port is reachable at the endpoint with the same name.
	// +optional
	// +listType=map
	// +listMapKey=name
	Ports []ContractPort `json:"ports,omitempty"`
	// release, if true, asks the fulfiller to release the contract and its guest. It cannot be
	// changed back to false.
	// +optional
	Release bool `json:"release,omitempty"`
	// ttlSecondsAfterFinished is how many seconds the object is kept after it becomes Released or
	// Failed. The range is 0 to 315360000. If omitted, the object is kept until you delete it.
	// +optional
	TTLSecondsAfterFinished *int32 `json:"ttlSecondsAfterFinished,omitempty"`
	// powerState is the desired power state: Running (the default) or Stopped. A stopped guest keeps its
	// disk and its addresses, and stays rented. Changing this field never replaces the guest.
	// +optional
	PowerState PowerState `json:"powerState,omitempty"`
	// restartToken is a string of at most 64 bytes. Changing it to a value that is not empty
	// restarts the guest. Such a change also starts a guest that has powered itself off, if
	// onPowerOff is Stop.
	// +optional
	RestartToken string `json:"restartToken,omitempty"`
	// onPowerOff controls what happens when the guest powers itself off. With Release (the
	// default), the contract ends. With Stop, the contract and the guest are kept. A change from
	// Stop to Release takes effect at the guest's next start or restart.
	// +optional
	OnPowerOff PowerOffPolicy `json:"onPowerOff,omitempty"`
	// keepSeconds limits how long the host keeps the disk after the guest ends. The range is 0 to
	// 2592000 seconds (30 days). With 0, the host deletes the disk at once. If omitted, the host's
	// own retention period applies.
	// +optional
	KeepSeconds *int32 `json:"keepSeconds,omitempty"`
	// data declares the directories that are backed up and restored. For a deployment's contract, it
	// is the last approved value. It requires backup and dataRole.
	// +optional
	Data *ContractData `json:"data,omitempty"`
	// backup is the location of the backups. It is set only together with data.
	// +optional
	Backup *BackupLocation `json:"backup,omitempty"`
	// dataRole is Standby, Active or Fenced. It is empty without data. The deployment controller
	// changes it to move the data to a new guest.
	// +optional
	DataRole DataRole `json:"dataRole,omitempty"`
	// checks lists up to 8 tests of the services in the guest. The condition Healthy has their result.
	// +optional
	// +listType=atomic
	Checks []Check `json:"checks,omitempty"`
	// prepare is the script that runs before the guest receives its data. It must equal data.prepare
	// when you create the object, and cannot change.
	// +optional
	Prepare string `json:"prepare,omitempty"`
}

// ComputeResources specifies the resources that a guest requires.
type ComputeResources struct {
	// cpu is the number of CPU cores, 1m to 4096.
	// +optional
	CPU *resource.Quantity `json:"cpu,omitempty"`
	// memory in bytes, 1Mi to 64Ti.
	// +optional
	Memory *resource.Quantity `json:"memory,omitempty"`
	// storage in bytes, 1Mi to 1Pi.
	// +optional
	Storage *resource.Quantity `json:"storage,omitempty"`
}

// ComputeContractStatus is the observed state of a contract.
type ComputeContractStatus struct {
	// observedGeneration is the metadata.generation that the fulfiller most recently reconciled.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// phase of the contract: Pending, Requesting, Held, Releasing, Released or Failed. It never returns to
	// an earlier phase, and Released and Failed are final.
	// +optional
	Phase ComputeContractPhase `json:"phase,omitempty"`
	// winner is the account (DID) of the bidder that holds the contract.
	// +optional
	Winner string `json:"winner,omitempty"`
	// receipt is the record in which the bidder confirms the contract.
	// +optional
	Receipt *ContractReceipt `json:"receipt,omitempty"`
	// endpoint is the address of the guest, at most 2048 bytes.
	// +optional
	Endpoint string `json:"endpoint,omitempty"`
	// message gives human-readable details about the phase, at most 1024 bytes. It must not contain
	// secrets, because it is published in the deployment's record.
	// +optional
	Message string `json:"message,omitempty"`
	// requestedAt is when a fulfiller claimed the contract.
	// +optional
	RequestedAt *metav1.Time `json:"requestedAt,omitempty"`
	// heldAt is when the contract became Held.
	// +optional
	HeldAt *metav1.Time `json:"heldAt,omitempty"`
	// finishedAt is when the contract became Released or Failed.
	// +optional
	FinishedAt *metav1.Time `json:"finishedAt,omitempty"`
	// endpoints lists the guest's addresses: one named ssh, and one for each entry in spec.ports.
	// +optional
	// +listType=map
	// +listMapKey=name
	Endpoints []ContractEndpoint `json:"endpoints,omitempty"`
	// sshHostKeys are the public host keys of the guest, taken from the accepted version of the bidder's
	// receipt.
	// +optional
	// +listType=atomic
	SSHHostKeys []string `json:"sshHostKeys,omitempty"`
	// exitCode is the exit code of the user data, set once it has finished.
	// +optional
	ExitCode *int32 `json:"exitCode,omitempty"`
	// attempt is the requester's internal state for the current attempt to find a bidder. It is never
	// published.
	// +optional
	Attempt *ContractAttempt `json:"attempt,omitempty"`
	// conditions of the contract. The deployment controller sets WorkspaceBound.
	// +optional
	// +patchMergeKey=type
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`
	// authorityID is set if this ComputeContract adopted an existing guest. It is the UID of the
	// ComputeContract that originally requested the guest. The guest's SSH certificate authority is
	// derived from that UID. Only the server writes this field, and it is immutable.
	// +optional
	AuthorityID string `json:"authorityID,omitempty"`
	// keepSeconds is how many seconds the host has promised to keep the disk after the guest ends.
	// It is 0 if the disk is deleted at once, and absent if the host's receipt does not state a
	// period.
	// +optional
	KeepSeconds *int32 `json:"keepSeconds,omitempty"`
	// data is the state of the guest's backups and of its restore. The backup controller writes it.
	// +optional
	Data *GuestDataStatus `json:"data,omitempty"`
	// checksDigest identifies the checks and the power request to which the condition Healthy applies.
	// +optional
	ChecksDigest string `json:"checksDigest,omitempty"`
	// unhealthySince is set if the checks were failing when they started over, for example at a restart. It is
	// removed when they pass.
	// +optional
	UnhealthySince *metav1.Time `json:"unhealthySince,omitempty"`
	// closedPorts lists the ports of routes at which nothing listens.
	// +optional
	// +listType=set
	ClosedPorts []int32 `json:"closedPorts,omitempty"`
	// tlsOnlyPorts lists the ports of routes that speak only TLS, although the gateway sends plain HTTP.
	// +optional
	// +listType=set
	TLSOnlyPorts []int32 `json:"tlsOnlyPorts,omitempty"`
	// userDataKeepsRunning is true while user data has run for over ten minutes. It then counts as a service.
	// +optional
	UserDataKeepsRunning bool `json:"userDataKeepsRunning,omitempty"`
	// endsAt is when the host will end the guest. It is set together with the condition Ending.
	// +optional
	EndsAt *metav1.Time `json:"endsAt,omitempty"`
	// keptUntil is when the host deletes the disk of the ended guest. Until the host has confirmed the
	// end, it is derived from keepSeconds. It is absent if the host keeps no disk.
	// +optional
	KeptUntil *metav1.Time `json:"keptUntil,omitempty"`
	// platform is what the guest runs on, according to the accepted bid. It is absent if that is unknown.
	// +optional
	Platform *GuestPlatform `json:"platform,omitempty"`
}

// ContractReceipt is the record in which a bidder confirms a contract.
type ContractReceipt struct {
	// uri is the record's at-uri.
	// +required
	URI string `json:"uri"`
	// cid is the content identifier of the confirmed version of the record.
	// +optional
	CID string `json:"cid,omitempty"`
}

// GuestPlatform describes what a guest runs on. An omitted field is unknown.
type GuestPlatform struct {
	// architecture is the processor architecture, such as amd64 or arm64.
	// +optional
	Architecture string `json:"architecture,omitempty"`
	// isolation is vm, emulated, container or process.
	// +optional
	Isolation string `json:"isolation,omitempty"`
}
