package metrics

var rejectedRequests = counter("door_refusals_total",
	"Requests rejected at /clusters/<workspace>/… or the kcp shard path, or because a shard requested another path, by "+
		"reason: no_certificate, certificate (not a shard certificate), name (shard name not allowed), elsewhere, path, "+
		"workspace, identity, verb, unauthenticated, access.", "reason")

// RejectionReason is the reason that a request filter rejected a request.
type RejectionReason string

// Reasons for rejecting a request.
const (
	// RejectedNoCertificate means that a request on the path for kcp shards had no client
	// certificate.
	RejectedNoCertificate RejectionReason = "no_certificate"
	// RejectedCertificate means that a request used the path for kcp shards, but its client
	// certificate did not belong to a shard.
	RejectedCertificate RejectionReason = "certificate"
	// RejectedName means that a certificate from the shard CA does not have an allowed shard name.
	RejectedName RejectionReason = "name"
	// RejectedElsewhere means that a shard requested a path outside all workspaces.
	RejectedElsewhere RejectionReason = "elsewhere"
	// RejectedPath means that the path has an invalid workspace, or is not served in workspaces.
	RejectedPath RejectionReason = "path"
	// RejectedWorkspace means that the workspace is not served at this endpoint.
	RejectedWorkspace RejectionReason = "workspace"
	// RejectedIdentity means that a shard's request identifies more than one user.
	RejectedIdentity RejectionReason = "identity"
	// RejectedVerb means that a shard used a verb that is not allowed.
	RejectedVerb RejectionReason = "verb"
	// RejectedUnauthenticated means that the request has no valid credentials.
	RejectedUnauthenticated RejectionReason = "unauthenticated"
	// RejectedAccess means that the user may not use the workspace's path.
	RejectedAccess RejectionReason = "access"
)

// rejectionReasons lists every RejectionReason.
var rejectionReasons = []RejectionReason{
	RejectedNoCertificate, RejectedCertificate, RejectedName, RejectedElsewhere, RejectedPath,
	RejectedWorkspace, RejectedIdentity, RejectedVerb, RejectedUnauthenticated, RejectedAccess,
}

// RequestRejected counts a request that a request filter rejected.
func RequestRejected(why RejectionReason) { rejectedRequests.WithLabelValues(string(why)).Inc() }
