package socialweb

// ContractState is the desired state of a contract.
type ContractState string

const (
	// ContractStaged declares a contract without requesting it. No ComputeContract exists and no request
	// for proposals is sent.
	ContractStaged ContractState = "Staged"
	// ContractRequested requests the contract by creating a ComputeContract.
	ContractRequested ContractState = "Requested"
	// ContractReleased releases the contract and its guest.
	ContractReleased ContractState = "Released"
)

// ReplacePolicy controls when the guest of a contract is replaced.
type ReplacePolicy string

const (
	// ReplaceNever never replaces the guest, even if the contract fails or changes.
	ReplaceNever ReplacePolicy = "Never"
	// ReplaceOnFailure requests a new guest when the contract fails.
	ReplaceOnFailure ReplacePolicy = "OnFailure"
	// ReplaceOnChange requests a new guest when the contract fails or changes. After a change, the old
	// guest is deleted when the new one is ready.
	ReplaceOnChange ReplacePolicy = "OnChange"
)

// ContractPhase is the lifecycle phase of a contract.
type ContractPhase string

const (
	// ContractPhaseStaged means that the contract is declared but not requested.
	ContractPhaseStaged ContractPhase = "Staged"
	// ContractPhaseRequesting means that the search for a bidder is in progress.
	ContractPhaseRequesting ContractPhase = "Requesting"
	// ContractPhaseDeployed means that a bidder holds the contract.
	ContractPhaseDeployed ContractPhase = "Deployed"
	// ContractPhaseReleasing means that the contract is being released.
	ContractPhaseReleasing ContractPhase = "Releasing"
	// ContractPhaseReleased means that the contract was released. It is final until the contract is staged
	// again.
	ContractPhaseReleased ContractPhase = "Released"
	// ContractPhaseFailed means that no bidder fulfilled the contract. It is final until the contract is
	// staged again.
	ContractPhaseFailed ContractPhase = "Failed"
)

// Contract declares one contract of a deployment. All of its fields are published in the record, so
// use spec.secrets for confidential data.
type Contract struct {
	// name of the contract, unique within the deployment: a DNS-1123 label (lower
	// case letters, digits and '-', at most 63 characters).
	Name string
	// state is the desired state. With Staged (the default), the contract is declared but no guest
	// is requested. With Requested, the search for a bidder starts. With Released, the contract and
	// its guest are released. An update that omits this field keeps the contract's current state.
	State ContractState
	// vmName is the name of the guest, a DNS-1123 subdomain of at most 253 bytes.
	VMName string
	// bidderDids are the accounts (DIDs) whose bids are considered. If empty, all bidders that the
	// installation allows are considered. At most 64 unique entries are allowed, each at most 2048
	// bytes.
	BidderDIDs []string
	// denyBidderDids are the accounts (DIDs) whose bids are rejected. At most 64 unique entries are
	// allowed, each at most 2048 bytes. An entry must not also be in bidderDids.
	DenyBidderDIDs []string
	// sshAuthorizedKeys lists the public keys that can log in to the guest, in authorized_keys format. At
	// most 64 keys are allowed, each at most 8192 bytes. A removal applies to the running guest at once. So
	// does an addition by a user who may log in.
	SSHAuthorizedKeys []string
	// userData is the cloud-init data that the guest receives on first boot, at most 65536 bytes. It is
	// public: anyone can read it in the record.
	UserData string
	// policy names the policy that chooses among the bids. The built-in policies are "first" (the
	// default), "cheapest" and "prefer". Another fulfiller may implement other policies. The name
	// is at most 253 bytes long.
	Policy string
	// policyArgs are the arguments of the policy, in order: at most 64 strings, each at most 1024 bytes.
	// Their meaning depends on the policy.
	PolicyArgs []string
	// vmReadyTimeoutSec is how many seconds the guest may take to become ready. The range is 1 to
	// 86400. If omitted, the fulfiller uses its default timeout.
	VMReadyTimeoutSec *int32
	// resources specifies the minimum resources of the guest. The bidder chooses any omitted value.
	Resources *ComputeResources
	// image is the name of the guest's image in the bidder's offering, at most 2048 bytes. Defaults to the
	// bidder's first image.
	Image string
	// architecture is the processor architecture that the guest must have: amd64 or arm64. It only chooses
	// a host, so an edit replaces a guest only if that guest is known to have another one. If omitted, any
	// architecture will do, except that data keeps its own.
	Architecture string
	// isolation, if set to vm, requires a virtual machine with hardware virtualization. It only chooses a
	// host, so an edit replaces a guest only if that guest is known to be of another kind.
	Isolation string
	// replace controls when the guest is replaced. The new guest starts with a new disk, into which
	// the contract's data is restored. The default, Never, disables replacement. OnFailure replaces
	// the guest after a failure, such as a drained host. It does so at most once every 10 minutes.
	// OnChange also replaces the guest after an edit, if the contract then describes a different
	// guest or excludes the current host. The old guest is kept until the new one is ready.
	Replace ReplacePolicy
	// ports lists up to 32 TCP ports that the guest exposes in addition to SSH. Their names must be
	// unique. Each port is reachable at the endpoint with the same name.
	Ports []ContractPort
	// ComputeKind is the kind of guest, at most 64 bytes. Only vm, the default, is supported. A
	// contract of any other kind is shown but not requested.
	ComputeKind string
	// powerState is the desired power state: Running (the default) or Stopped. A stopped guest keeps its
	// disk and its addresses, and stays rented. Changing this field never replaces the guest.
	PowerState PowerState
	// restartToken is a string of at most 64 bytes. Changing it to a value that is not empty
	// restarts the guest. Such a change also starts a guest that has powered itself off, if
	// onPowerOff is Stop.
	RestartToken string
	// onPowerOff controls what happens when the guest powers itself off. With Release, the
	// contract ends. With Stop, the contract and the guest are kept. The default is Stop for a
	// new guest of an Infra, and Release for an EphemeralInfra. A change from Stop to Release takes
	// effect at the guest's next start or restart.
	OnPowerOff PowerOffPolicy
	// keepSeconds limits how long the host keeps the disk after the guest ends. The range is 0 to
	// 2592000 seconds (30 days). While the disk is kept, `kubectl infra undelete` brings the guest
	// back. With 0, the host deletes the disk at once. For an Infra, the default is the host's own
	// retention period. For an EphemeralInfra, it is 0. A change applies to the next guest, and
	// never replaces the current one.
	KeepSeconds *int32
	// data declares the directories that are backed up, and restored into each new guest. The
	// contract also needs an entry in spec.backups. Only an Infra supports this field.
	Data *ContractData
}

// ContractPort is a port that a guest exposes.
type ContractPort struct {
	// name of the port: a DNS-1123 label other than ssh.
	Name string
	// port is the port number inside the guest, 1 to 65535.
	Port int32
}

// ContractStatus is the observed state of one declared contract. It is published in the record.
type ContractStatus struct {
	// name of the contract in spec.contracts.
	Name string
	// phase of the contract: Staged, Requesting, Deployed, Releasing, Released or
	// Failed.
	Phase ContractPhase
	// winner is the account (DID) of the bidder that holds the contract.
	Winner string
	// receipt is the at-uri of the record in which the bidder confirms the
	// contract.
	Receipt string
	// message gives human-readable details about the phase, at most 1024 bytes. It must not contain
	// secrets.
	Message string
}

// ContractSecret names the Secret of one contract. It is never published.
type ContractSecret struct {
	// contract is the name of the contract in spec.contracts.
	Contract string
	// secretRef is the Secret whose data is delivered to the guest.
	SecretRef SecretReference
	// secretsRef is another spelling of secretRef. The server keeps the two equal.
	SecretsRef *SecretReference
	// recipient identifies who is approved to receive the Secret. It is a fingerprint of the
	// contract's bidders, keys, user data, policy and image. The server sets the fingerprint when
	// an API write attaches the Secret or changes those fields. If an external edit of the record
	// changes the fields, the fingerprint no longer matches. The contract is then blocked.
	Recipient string
}

// SecretReference names a Secret.
type SecretReference struct {
	// name of the Secret.
	Name string
	// namespace of the Secret. Defaults to the fulfiller's namespace.
	Namespace string
}
