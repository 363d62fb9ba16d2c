package v1alpha1

// These condition types of a ComputeContract describe the services in its guest.
const (
	// ConditionHealthy is Unknown until all checks have passed once, and then False while any check
	// fails. It is absent without checks, and outdated unless status.checksDigest matches the spec.
	ConditionHealthy = "Healthy"
	// ConditionRoutesOpen is False while nothing listens on the port of a route. It is absent otherwise.
	ConditionRoutesOpen = "RoutesOpen"
)

// Reasons for Healthy and RoutesOpen.
const (
	// ReasonChecksPending is the reason for Healthy=Unknown.
	ReasonChecksPending = "ChecksPending"
	// ReasonChecksPassed is the reason for Healthy=True.
	ReasonChecksPassed = "ChecksPassed"
	// ReasonCheckFailed is the reason for Healthy=False.
	ReasonCheckFailed = "CheckFailed"
	// ReasonPortClosed is the reason for RoutesOpen=False.
	ReasonPortClosed = "PortClosed"
)

// AnnotationRoutePorts on a ComputeContract lists the ports of its contract's routes, separated by commas.
// A port to which only TCP routes lead has the suffix "/tcp".
const AnnotationRoutePorts = "infra.socialweb.computer/route-ports"
