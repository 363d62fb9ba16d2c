package socialweb

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ComputeContractPhase is the lifecycle phase of a ComputeContract.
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

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ComputeContract is a request for one guest. A controller that handles such requests, such as the
// built-in requester, is called a fulfiller. It claims the contract by changing the phase from
// Pending to Requesting. That update is conditional on the resourceVersion. The fulfiller then
// finds a bidder and reports the result in the status.
type ComputeContract struct {
	metav1.TypeMeta
	// Standard object's metadata.
	metav1.ObjectMeta
	// spec describes the requested guest. It is immutable, except for release, powerState, restartToken,
	// onPowerOff, data, backup, dataRole and checks.
	Spec ComputeContractSpec
	// status is the observed state of the contract. The fulfiller writes it.
	Status ComputeContractStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ComputeContractList is a list of ComputeContracts.
type ComputeContractList struct {
	metav1.TypeMeta
	// Standard list's metadata.
	metav1.ListMeta
	// items is the list of objects.
	Items []ComputeContract
}

// ComputeContractSpec describes the requested guest. Fields that it shares with a deployment's
// contract have the same meaning and limits.
type ComputeContractSpec struct {
	// vmName is the name of the guest, a DNS-1123 subdomain of at most 253 bytes.
	VMName string
	// bidderDids are the accounts (DIDs) whose bids are considered. If empty, the contract does not
	// restrict bidders. At most 64 unique entries are allowed, each at most 2048 bytes.
	BidderDIDs []string
	// denyBidderDids are the accounts (DIDs) whose bids are rejected. At most 64 unique entries are
	// allowed, each at most 2048 bytes. An entry must not also be in bidderDids.
	DenyBidderDIDs []string
	// sshAuthorizedKeys lists the public keys that can log in to the guest, in authorized_keys format. At
	// most 64 keys are allowed, each at most 8192 bytes.
	SSHAuthorizedKeys []string
	// userData is the cloud-init data that the guest receives on first boot, at most 65536 bytes.
	UserData string
	// policy names the policy that chooses among the bids. The name is at most 253 bytes long. If
	// it is empty, the fulfiller uses its default policy.
	Policy string
	// policyArgs are the arguments of the policy, in order: at most 64 strings,
	// each at most 1024 bytes.
	PolicyArgs []string
	// vmReadyTimeoutSec is how many seconds the guest may take to become ready. The range is 1 to
	// 86400. If omitted, the fulfiller uses its default timeout.
	VMReadyTimeoutSec *int32
	// secretsRef names the Secret whose data is delivered to the guest.
	SecretsRef *SecretReference
	// resources specifies the resources that the guest requires. The fulfiller chooses any omitted value.
	Resources *ComputeResources
	// image is the image that the guest starts from, at most 2048 bytes. If empty, the fulfiller uses its
	// default image.
	Image string
	// architecture is the processor architecture that the guest must have: amd64 or arm64.
	Architecture string
	// isolation, if set to vm, requires a virtual machine with hardware virtualization.
	Isolation string
	// ports lists up to 32 TCP ports that the guest exposes in addition to SSH. Their names must be
	// unique. Each port is reachable at the endpoint with the same name.
	Ports []ContractPort
	// release, if true, asks the fulfiller to release the contract and its guest. It cannot be
	// changed back to false.
	Release bool
	// ttlSecondsAfterFinished is how many seconds the object is kept after it becomes Released or
	// Failed. The range is 0 to 315360000. If omitted, the object is kept until you delete it.
	TTLSecondsAfterFinished *int32
	// powerState is the desired power state: Running (the default) or Stopped. A stopped guest keeps its
	// disk and its addresses, and stays rented. Changing this field never replaces the guest.
	PowerState PowerState
	// restartToken is a string of at most 64 bytes. Changing it to a value that is not empty
	// restarts the guest. Such a change also starts a guest that has powered itself off, if
	// onPowerOff is Stop.
	RestartToken string
	// onPowerOff controls what happens when the guest powers itself off. With Release (the
	// default), the contract ends. With Stop, the contract and the guest are kept. A change from
	// Stop to Release takes effect at the guest's next start or restart.
	OnPowerOff PowerOffPolicy
	// keepSeconds limits how long the host keeps the disk after the guest ends. The range is 0 to
	// 2592000 seconds (30 days). With 0, the host deletes the disk at once. If omitted, the host's
	// own retention period applies.
	KeepSeconds *int32
	// data declares the directories that are backed up and restored. For a deployment's contract, it
	// is the last approved value. It requires backup and dataRole.
	Data *ContractData
	// backup is the location of the backups. It is set only together with data.
	Backup *BackupLocation
	// dataRole is Standby, Active or Fenced. It is empty without data. The deployment controller
	// changes it to move the data to a new guest.
	DataRole DataRole
	// checks lists up to 8 tests of the services in the guest. The condition Healthy has their result.
	Checks []Check
	// prepare is the script that runs before the guest receives its data. It must equal data.prepare
	// when you create the object, and cannot change.
	Prepare string
}

// ComputeResources specifies the resources that a guest requires.
type ComputeResources struct {
	// cpu is the number of CPU cores, 1m to 4096.
	CPU *resource.Quantity
	// memory in bytes, 1Mi to 64Ti.
	Memory *resource.Quantity
	// storage in bytes, 1Mi to 1Pi.
	Storage *resource.Quantity
}

// ComputeContractStatus is the observed state of a contract.
type ComputeContractStatus struct {
	// observedGeneration is the metadata.generation that the fulfiller most recently reconciled.
	ObservedGeneration int64
	// phase of the contract: Pending, Requesting, Held, Releasing, Released or Failed. It never returns to
	// an earlier phase, and Released and Failed are final.
	Phase ComputeContractPhase
	// winner is the account (DID) of the bidder that holds the contract.
	Winner string
	// receipt is the record in which the bidder confirms the contract.
	Receipt *ContractReceipt
	// endpoint is the address of the guest, at most 2048 bytes.
	Endpoint string
	// message gives human-readable details about the phase, at most 1024 bytes. It must not contain
	// secrets, because it is published in the deployment's record.
	Message string
	// requestedAt is when a fulfiller claimed the contract.
	RequestedAt *metav1.Time
	// heldAt is when the contract became Held.
	HeldAt *metav1.Time
	// finishedAt is when the contract became Released or Failed.
	FinishedAt *metav1.Time
	// endpoints lists the guest's addresses: one named ssh, and one for each entry in spec.ports.
	Endpoints []ContractEndpoint
	// sshHostKeys are the public host keys of the guest, taken from the accepted version of the bidder's
	// receipt.
	SSHHostKeys []string
	// exitCode is the exit code of the user data, set once it has finished.
	ExitCode *int32
	// attempt is the requester's internal state for the current attempt to find a bidder. It is never
	// published.
	Attempt *ContractAttempt
	// conditions of the contract. The deployment controller sets WorkspaceBound.
	Conditions []metav1.Condition
	// AuthorityID is set if this ComputeContract adopted an existing guest. It is the UID of the
	// ComputeContract that originally requested the guest. The guest's SSH certificate authority is
	// derived from that UID. Only the server writes this field, and it is immutable.
	AuthorityID string
	// keepSeconds is how many seconds the host has promised to keep the disk after the guest ends.
	// It is 0 if the disk is deleted at once, and absent if the host's receipt does not state a
	// period.
	KeepSeconds *int32
	// data is the state of the guest's backups and of its restore. The backup controller writes it.
	Data *GuestDataStatus
	// checksDigest identifies the checks and the power request to which the condition Healthy applies.
	ChecksDigest string
	// unhealthySince is set if the checks were failing when they started over, for example at a restart. It is
	// removed when they pass.
	UnhealthySince *metav1.Time
	// closedPorts lists the ports of routes at which nothing listens.
	ClosedPorts []int32
	// tlsOnlyPorts lists the ports of routes that speak only TLS, although the gateway sends plain HTTP.
	TLSOnlyPorts []int32
	// userDataKeepsRunning is true while user data has run for over ten minutes. It then counts as a service.
	UserDataKeepsRunning bool
	// endsAt is when the host will end the guest. It is set together with the condition Ending.
	EndsAt *metav1.Time
	// keptUntil is when the host deletes the disk of the ended guest. Until the host has confirmed the
	// end, it is derived from keepSeconds. It is absent if the host keeps no disk.
	KeptUntil *metav1.Time
	// platform is what the guest runs on, according to the accepted bid. It is absent if that is unknown.
	Platform *GuestPlatform
}

// ContractReceipt is the record in which a bidder confirms a contract.
type ContractReceipt struct {
	// uri is the record's at-uri.
	URI string
	// cid is the content identifier of the confirmed version of the record.
	CID string
}

// GuestPlatform describes what a guest runs on. An omitted field is unknown.
type GuestPlatform struct {
	// architecture is the processor architecture, such as amd64 or arm64.
	Architecture string
	// isolation is vm, emulated, container or process.
	Isolation string
}
