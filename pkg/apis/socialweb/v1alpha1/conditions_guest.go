package v1alpha1

// These condition types belong to a ComputeContract. While one of them is False, the deployment
// that owns the ComputeContract has the same condition.
const (
	// ConditionGuestReachable is False while the guest's SSH server does not answer the
	// requester's probes. It is absent until the guest first becomes unreachable.
	ConditionGuestReachable = "GuestReachable"
	// ConditionGuestBooted is False while the guest is in emergency or rescue mode. A guest in
	// these modes accepts logins, so it is not replaced as unreachable. The condition is absent
	// until the guest first enters such a mode.
	ConditionGuestBooted = "GuestBooted"
	// ConditionRecordsWritable is False while the requester cannot write the contract's market
	// records. During that time, the guest can be neither requested nor released. The condition is
	// absent until the first failed or late write. Timeouts restart when the condition becomes True.
	ConditionRecordsWritable = "RecordsWritable"
	// ConditionPeersCurrent is False while the requester cannot update the guest's list of peers. It is
	// absent otherwise.
	ConditionPeersCurrent = "PeersCurrent"
)

// ConditionFailureConfirmed on a ComputeContract confirms that a guest is unreachable before the
// guest is replaced. The deployment controller sets the condition to Unknown when
// spec.replaceUnreachableAfterSeconds has passed. The requester sets the condition to True if the
// next probe also fails. However, it removes the condition if it was not observing the guest during
// some part of that period.
const ConditionFailureConfirmed = "FailureConfirmed"

// Reasons for the conditions that describe a guest and its records.
const (
	// ReasonDeliveryUnconfirmed is a reason for Configured=Unknown: the guest may have received its user
	// data, but has not confirmed it.
	ReasonDeliveryUnconfirmed = "DeliveryUnconfirmed"
	// ReasonEmergencyMode is a reason for GuestBooted=False, and for the resulting Ready=False: the guest
	// could not finish booting.
	ReasonEmergencyMode = "EmergencyMode"
	// ReasonRescueMode is a reason for GuestBooted=False, and for the resulting Ready=False: the guest
	// is in single-user mode.
	ReasonRescueMode = "RescueMode"
	// ReasonGuestBooted is the reason for GuestBooted=True.
	ReasonGuestBooted = "GuestBooted"
	// ReasonGuestReachable is the reason for GuestReachable=True.
	ReasonGuestReachable = "GuestReachable"
	// ReasonGuestUnreachable is the reason for GuestReachable=False, and for the resulting Ready=False.
	ReasonGuestUnreachable = "GuestUnreachable"
	// ReasonPeersNotDelivered is the reason for PeersCurrent=False.
	ReasonPeersNotDelivered = "PeersNotDelivered"
	// ReasonProbeRequested is the reason for FailureConfirmed=Unknown.
	ReasonProbeRequested = "ProbeRequested"
	// ReasonProbeFailed is the reason for FailureConfirmed=True.
	ReasonProbeFailed = "ProbeFailed"
	// ReasonRecordsWritable is the reason for RecordsWritable=True.
	ReasonRecordsWritable = "RecordsWritable"
	// ReasonRepoRateLimited is a reason for RecordsWritable=False: the account is rate-limited.
	ReasonRepoRateLimited = "RateLimited"
	// ReasonServerBusy is a reason for RecordsWritable=False: the API server has more requests than it can serve.
	ReasonServerBusy = "ServerBusy"
	// ReasonRepoNotWritable is a reason for RecordsWritable=False: the AtprotoRepo is missing or has no
	// write access.
	ReasonRepoNotWritable = "RepoNotWritable"
	// ReasonRepoUnavailable is the reason for RecordsWritable=False for any other failure.
	ReasonRepoUnavailable = "RepoUnavailable"
)

// ConditionHostReachable is False while the requester cannot read the account of the guest's host, or
// that of any host that may bid, and while the directory is down. It is absent until the first failure.
const ConditionHostReachable = "HostReachable"

// These are the reasons of HostReachable. A ComputeOffer's TenantsReachable=False has the same ones.
const (
	// ReasonHostReachable is the reason for HostReachable=True.
	ReasonHostReachable = "HostReachable"
	// ReasonDirectoryUnavailable means that the server of an account's DID document does not answer.
	ReasonDirectoryUnavailable = "DirectoryUnavailable"
	// ReasonPeerPDSUnavailable means that the other account's PDS does not answer, or limits requests.
	ReasonPeerPDSUnavailable = "PeerPDSUnavailable"
	// ReasonPeerInactive means that the other account is deactivated, suspended, taken down or deleted.
	ReasonPeerInactive = "PeerInactive"
	// ReasonPeerUnusable means that the other account's records cannot be used, for example because their signature is invalid.
	ReasonPeerUnusable = "PeerUnusable"
)
