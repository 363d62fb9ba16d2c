package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RepoAccess is the level of access to a repository.
type RepoAccess string

const (
	// AccessNone allows neither reads nor writes.
	AccessNone RepoAccess = "None"
	// AccessRead reads the repository and never writes to it.
	AccessRead RepoAccess = "Read"
	// AccessReadWrite reads and writes the repository. It requires credentials and a PDS that enforces
	// swapRecord.
	AccessReadWrite RepoAccess = "ReadWrite"
)

// EventSourceType selects how the server detects changes to a repository.
type EventSourceType string

const (
	// EventSourceAuto uses the firehose while the PDS has little traffic. Otherwise it polls, and
	// also uses a Jetstream if one is available.
	EventSourceAuto EventSourceType = "Auto"
	// EventSourceFirehose subscribes to the PDS (com.atproto.sync.subscribeRepos).
	EventSourceFirehose EventSourceType = "Firehose"
	// EventSourceJetstream subscribes to a Jetstream server.
	EventSourceJetstream EventSourceType = "Jetstream"
	// EventSourcePoll periodically polls the PDS for its latest commit.
	EventSourcePoll EventSourceType = "Poll"
)

// StaleReadsPolicy controls the result of a consistent read while the PDS is unreachable.
type StaleReadsPolicy string

const (
	// StaleReadsDeny returns 503 Service Unavailable.
	StaleReadsDeny StaleReadsPolicy = "Deny"
	// StaleReadsAllow returns the last known state, with a Warning header.
	StaleReadsAllow StaleReadsPolicy = "Allow"
)

// ExecutionPolicy controls whether the contracts of a repository's records run.
type ExecutionPolicy string

const (
	// ExecutionFollow runs the contracts that the records request.
	ExecutionFollow ExecutionPolicy = "Follow"
	// ExecutionObserveOnly serves the records but does not run their contracts.
	ExecutionObserveOnly ExecutionPolicy = "ObserveOnly"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AtprotoRepo configures the repository of one atproto account: its location, credentials and level of
// access.
type AtprotoRepo struct {
	metav1.TypeMeta
	// Standard object's metadata.
	metav1.ObjectMeta
	// spec is the desired state of the repository.
	Spec AtprotoRepoSpec
	// status is the observed state of the repository.
	Status AtprotoRepoStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AtprotoRepoList is a list of AtprotoRepos.
type AtprotoRepoList struct {
	metav1.TypeMeta
	// Standard list's metadata.
	metav1.ListMeta
	// items is the list of objects.
	Items []AtprotoRepo
}

// AtprotoRepoSpec is the desired state of a repository. Either did or handle is required.
type AtprotoRepoSpec struct {
	// did is the DID of the account, a did:plc or did:web, for example did:plc:ewvi7nxzyoun6zhxrhs64oiz.
	// It is immutable once it is set.
	DID string
	// handle is the account's handle, for example alice.example.com. If spec.did is empty, the
	// handle is immutable. It is then resolved once, and the result is stored in status.did. If
	// spec.did is set, the handle is not resolved.
	Handle string
	// pds is the base URL of the account's PDS. Defaults to the PDS in the account's DID document.
	PDS string
	// credentialsRef names the credentials of the account in the server's credential provider. If omitted,
	// the repository is read-only.
	CredentialsRef *CredentialsReference
	// access is the requested level of access to the repository: ReadWrite (the default), Read or None.
	// status.access reports the effective level.
	Access RepoAccess
	// default makes this the repository for objects that do not specify one. At most one AtprotoRepo of a
	// workspace can be the default.
	Default bool
	// eventSource selects how the server detects changes: Auto (the default), Firehose, Jetstream or Poll.
	EventSource EventSourceType
	// jetstreamURL is the address of the Jetstream server, a wss or ws URL without a path. It is allowed
	// only if eventSource is Jetstream. Defaults to the server's --jetstream-url, if set.
	JetstreamURL string
	// staleReads controls the result of a consistent read while the PDS is unreachable. Deny returns
	// 503. Allow returns the last known state with a warning. Defaults to Allow if access is Read or
	// credentialsRef is omitted, and to Deny otherwise.
	StaleReads StaleReadsPolicy
	// execution controls whether the server runs the contracts in the repository's records. The
	// value is Follow or ObserveOnly. Defaults to Follow if access is ReadWrite, and to ObserveOnly
	// otherwise.
	Execution ExecutionPolicy
}

// CredentialsReference names credentials in the server's credential provider. The name is resolved in
// the workspace of the referring object.
type CredentialsReference struct {
	// name of the credentials.
	Name string
}

// AtprotoRepoStatus is the observed state of a repository.
type AtprotoRepoStatus struct {
	// observedGeneration is the metadata.generation that was most recently reconciled.
	ObservedGeneration int64
	// did is the DID of the account.
	DID string
	// handle of the account, according to its DID document.
	Handle string
	// pds is the base URL of the PDS in use.
	PDS string
	// rev is the latest observed revision of the repository.
	Rev string
	// ingestedRev is the revision up to which the repository's records are served.
	IngestedRev string
	// lagSeconds is how far ingestedRev is behind rev, in seconds. It is absent if the lag is unknown.
	LagSeconds *int64
	// access is the effective level of access. It is lower than spec.access if credentials are missing or
	// the PDS ignores swapRecord.
	Access RepoAccess
	// executeGranted is true if spec.execution was set to Follow by a user who has the RBAC verb
	// "execute". Only the server writes this field.
	ExecuteGranted bool
	// conditions of the repository, including Ready, Reachable, Authorized, Streaming and SwapSupported.
	Conditions []metav1.Condition
	// Executor identifies the installation that requests guests for the account's records.
	// It is absent until an installation claims the account.
	Executor *ExecutorClaim
	// swapMatchesLexicon is true if the PDS enforces swapRecord without any workaround. The server then
	// does not probe the PDS again after a restart.
	SwapMatchesLexicon bool
	// notified lists at most 64 problems of the workspace whose end the notifier has yet to report.
	Notified []NotifiedProblem
	// https is present if the installation's gateway obtains its own certificates.
	HTTPS *HTTPSStatus
}

// NotifiedProblem identifies a problem that a notification has reported.
type NotifiedProblem struct {
	// object is the name that the notification has used.
	Object string
	// kind is the kind of the object.
	Kind string
	// name is the name of the object.
	Name string
	// contract is the name of the contract, if the problem concerns only one.
	Contract string
	// reason is the reason of the problem.
	Reason string
	// lostAward identifies the guest, if the problem is a loss.
	LostAward string
}

// HTTPSStatus describes the certificates of a gateway.
type HTTPSStatus struct {
	// failures lists at most 64 hosts of routes whose certificate is missing or about to expire.
	Failures []CertificateFailure
}

// CertificateFailure explains why a host has no current certificate.
type CertificateFailure struct {
	// host is the host of a route, or "*" for all routes.
	Host string
	// reason is DNSRecordMissing, ValidationUnreachable, WrongServer, AuthorityLimit, ListenFailed
	// or CertificateFailed.
	Reason string
	// message describes the cause. It can quote the certificate authority.
	Message string
	// lastAttemptTime is when a request to the certificate authority last failed.
	LastAttemptTime *metav1.Time
	// expiresAt is when the host's certificate expires. It is absent if the host has none.
	ExpiresAt *metav1.Time
}
