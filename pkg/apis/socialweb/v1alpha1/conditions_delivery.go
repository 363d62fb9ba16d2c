package v1alpha1

// These condition types of a ComputeContract describe the changes that reach a running guest.
const (
	// ConditionKeysCurrent is True if the guest has the contract's SSH keys. It is absent until they first change.
	ConditionKeysCurrent = "KeysCurrent"
	// ConditionSecretCurrent is False while the guest's files may differ from its Secret. It is absent otherwise.
	ConditionSecretCurrent = "SecretCurrent"
	// ConditionConnectionsCurrent is True if the guest has its connections, and reports no failure.
	ConditionConnectionsCurrent = "ConnectionsCurrent"
	// ConditionConnectionsApproved is True once the guest may use its contract's connections. It is absent before.
	ConditionConnectionsApproved = "ConnectionsApproved"
)

// Reasons for these conditions, in addition to ReasonAgentTooOld and ReasonSecretMissing.
const (
	// ReasonDelivered means that the guest has the current value.
	ReasonDelivered = "Delivered"
	// ReasonDeliveryPending means that the delivery has not been tried, for example because the guest is stopped.
	ReasonDeliveryPending = "DeliveryPending"
	// ReasonNotDelivered means that the guest did not answer, or refused the change.
	ReasonNotDelivered = "NotDelivered"
	// ReasonApproved is the reason for ConnectionsApproved=True.
	ReasonApproved = "Approved"
	// ReasonNotApproved means that the change waits for `kubectl infra agree`, or that the guest's host is not listed.
	ReasonNotApproved = "NotApproved"
	// ReasonConnectionFailed means that the guest cannot offer a name, or cannot reach its target.
	ReasonConnectionFailed = "ConnectionFailed"
	// ReasonSecretHookFailed means that the guest has the Secret, but /etc/infra/secret-changed has failed.
	ReasonSecretHookFailed = "SecretHookFailed"
)

// AnnotationConnected is "true" on a ComputeContract that was requested, adopted or undeleted with an
// approval for its contract's connections.
const AnnotationConnected = "infra.socialweb.computer/connected"
