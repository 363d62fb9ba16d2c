package metrics

var doorRefusals = counter("door_refusals_total",
	"Requests rejected at /clusters/<workspace>/… or the kcp shard path, or because a shard requested another path, by "+
		"reason: no_certificate, certificate (not a shard certificate), name (shard name not allowed), elsewhere, path, "+
		"workspace, identity, verb, unauthenticated, access.", "reason")

// RejectionReason is why a request was refused at a door.
type RejectionReason string

// Reasons of refusals at a door.
const (
	// DoorNoCertificate: kcp's path, without a client certificate.
	DoorNoCertificate RejectionReason = "no_certificate"
	// DoorCertificate: kcp's path, with a certificate that is not of a shard.
	DoorCertificate RejectionReason = "certificate"
	// DoorName: a certificate of kcp's own, by its name, that isn't let in.
	DoorName RejectionReason = "name"
	// DoorElsewhere: a shard asked for something that is in no workspace.
	DoorElsewhere RejectionReason = "elsewhere"
	// DoorPath: the path names no workspace, or nothing that a workspace has.
	DoorPath RejectionReason = "path"
	// DoorWorkspace: a workspace that isn't served at this door.
	DoorWorkspace RejectionReason = "workspace"
	// DoorIdentity: the user that a shard names is ambiguous.
	DoorIdentity RejectionReason = "identity"
	// DoorVerb: a shard wants what is not for it to do.
	DoorVerb RejectionReason = "verb"
	// DoorUnauthenticated: nobody knows who asks.
	DoorUnauthenticated RejectionReason = "unauthenticated"
	// DoorAccess: the user may not come by the path of this workspace.
	DoorAccess RejectionReason = "access"
)

// doorReasons are all of them.
var doorReasons = []RejectionReason{
	DoorNoCertificate, DoorCertificate, DoorName, DoorElsewhere, DoorPath,
	DoorWorkspace, DoorIdentity, DoorVerb, DoorUnauthenticated, DoorAccess,
}

// RequestRejected counts a request that was refused at a door.
func RequestRejected(why RejectionReason) { doorRefusals.WithLabelValues(string(why)).Inc() }
