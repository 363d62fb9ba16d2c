package v1alpha1

// These condition types belong to a ComputeContract. While one is False, the contract's deployment
// shows it too.
const (
	// ConditionGuestReachable is False while the guest's SSH server does not answer the
	// requester's probes. It is absent until the guest first becomes unreachable.
	ConditionGuestReachable = "GuestReachable"
	// ConditionGuestBooted is False while the guest is in emergency or rescue mode. The guest then
	// accepts logins, so it is not replaced as unreachable. It is absent until that first happens.
	ConditionGuestBooted = "GuestBooted"
	// ConditionRecordsWritable is False while the requester cannot write the contract's market
	// records, so that it can neither request nor release the guest. It is absent until the
	// first failure. Timeouts restart when it becomes True.
	ConditionRecordsWritable = "RecordsWritable"
	// ConditionPeersCurrent is False while the requester cannot update the guest's list of peers. It is
	// absent otherwise.
	ConditionPeersCurrent = "PeersCurrent"
)

// ConditionFailureConfirmed on a ComputeContract precedes the replacement of an unreachable guest. The
// deployment controller sets it to Unknown when spec.replaceUnreachableAfterSeconds has passed. The requester
// sets it to True when the next probe fails too, and removes it if it has not observed the whole period.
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
	// ReasonRepoNotWritable is a reason for RecordsWritable=False: the AtprotoRepo is missing or has no
	// write access.
	ReasonRepoNotWritable = "RepoNotWritable"
	// ReasonRepoUnavailable is the reason for RecordsWritable=False for any other failure.
	ReasonRepoUnavailable = "RepoUnavailable"
)
