package metrics

var rejectedRequests = counter("door_refusals_total",
	"Requests rejected at /clusters/<workspace>/… or the kcp shard path, or because a shard requested another path, by "+
		"reason: no_certificate, certificate (not a shard certificate), name (shard name not allowed), elsewhere, path, "+
		"workspace, identity, verb, unauthenticated, access.", "reason")

// RejectionReason is the reason that a request filter rejected a request.
type RejectionReason string

// Reasons for rejecting a request.
const (
	// RejectedNoCertificate: kcp's path, without a client certificate.
	RejectedNoCertificate RejectionReason = "no_certificate"
	// RejectedCertificate: kcp's path, with a certificate that is not of a shard.
	RejectedCertificate RejectionReason = "certificate"
	// RejectedName: a certificate of kcp's own, by its name, that isn't let in.
	RejectedName RejectionReason = "name"
	// RejectedElsewhere: a shard asked for something that is in no workspace.
	RejectedElsewhere RejectionReason = "elsewhere"
	// RejectedPath: the path names no workspace, or nothing that a workspace has.
	RejectedPath RejectionReason = "path"
	// RejectedWorkspace: a workspace that isn't served at this endpoint.
	RejectedWorkspace RejectionReason = "workspace"
	// RejectedIdentity: the user that a shard names is ambiguous.
	RejectedIdentity RejectionReason = "identity"
	// RejectedVerb: a shard used a verb that it may not use.
	RejectedVerb RejectionReason = "verb"
	// RejectedUnauthenticated: the request has no valid credentials.
	RejectedUnauthenticated RejectionReason = "unauthenticated"
	// RejectedAccess: the user may not come by the path of this workspace.
	RejectedAccess RejectionReason = "access"
)

// rejectionReasons are all of them.
var rejectionReasons = []RejectionReason{
	RejectedNoCertificate, RejectedCertificate, RejectedName, RejectedElsewhere, RejectedPath,
	RejectedWorkspace, RejectedIdentity, RejectedVerb, RejectedUnauthenticated, RejectedAccess,
}

// RequestRejected counts a request that a request filter rejected.
func RequestRejected(why RejectionReason) { rejectedRequests.WithLabelValues(string(why)).Inc() }
