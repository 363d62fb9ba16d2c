package v1alpha1

// ConditionSessionExpiring is present on an AtprotoRepo whose credentials are an OAuth session. It
// becomes True five days before the session is expected to end.
const ConditionSessionExpiring = "SessionExpiring"

// Reasons for SessionExpiring.
const (
	// ReasonSessionValid is the reason for SessionExpiring=False.
	ReasonSessionValid = "Valid"
	// ReasonSessionExpiresSoon means that you must log in again within five days.
	ReasonSessionExpiresSoon = "ExpiresSoon"
	// ReasonSessionExpired means that the session's lifetime is over.
	ReasonSessionExpired = "Expired"
)
