package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RepoAccess is the level of access to a repository.
// +enum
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
// +enum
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
// +enum
type StaleReadsPolicy string

const (
	// StaleReadsDeny returns 503 Service Unavailable.
	StaleReadsDeny StaleReadsPolicy = "Deny"
	// StaleReadsAllow returns the last known state, with a Warning header.
	StaleReadsAllow StaleReadsPolicy = "Allow"
)

// ExecutionPolicy controls whether the contracts of a repository's records run.
// +enum
type ExecutionPolicy string

const (
	// ExecutionFollow runs the contracts that the records request.
	ExecutionFollow ExecutionPolicy = "Follow"
	// ExecutionObserveOnly serves the records but does not run their contracts.
	ExecutionObserveOnly ExecutionPolicy = "ObserveOnly"
)

// +genclient
// +genclient:nonNamespaced
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AtprotoRepo configures the repository of one atproto account: its location, credentials and level of
// access.
type AtprotoRepo struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec is the desired state of the repository.
	// +optional
	Spec AtprotoRepoSpec `json:"spec,omitempty"`
	// status is the observed state of the repository.
	// +optional
	Status AtprotoRepoStatus `json:"status,omitempty"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AtprotoRepoList is a list of AtprotoRepos.
type AtprotoRepoList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list's metadata.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`
	// items is the list of objects.
	Items []AtprotoRepo `json:"items"`
}

// AtprotoRepoSpec is the desired state of a repository. Either did or handle is required.
type AtprotoRepoSpec struct {
	// did is the DID of the account, a did:plc or did:web, for example did:plc:ewvi7nxzyoun6zhxrhs64oiz.
	// It is immutable once it is set.
	// +optional
	DID string `json:"did,omitempty"`
	// handle is the account's handle, for example alice.example.com. If spec.did is empty, the
	// handle is immutable. It is then resolved once, and the result is stored in status.did. If
	// spec.did is set, the handle is not resolved.
	// +optional
	Handle string `json:"handle,omitempty"`
	// pds is the base URL of the account's PDS. Defaults to the PDS in the account's DID document.
	// +optional
	PDS string `json:"pds,omitempty"`
	// credentialsRef names the credentials of the account in the server's credential provider. If omitted,
	// the repository is read-only.
	// +optional
	CredentialsRef *CredentialsReference `json:"credentialsRef,omitempty"`
	// access is the requested level of access to the repository: ReadWrite (the default), Read or None.
	// status.access reports the effective level.
	// +optional
	// +default="ReadWrite"
	Access RepoAccess `json:"access,omitempty"`
	// default makes this the repository for objects that do not specify one. At most one AtprotoRepo of a
	// workspace can be the default.
	// +optional
	Default bool `json:"default,omitempty"`
	// eventSource selects how the server detects changes: Auto (the default), Firehose, Jetstream or Poll.
	// +optional
	// +default="Auto"
	EventSource EventSourceType `json:"eventSource,omitempty"`
	// jetstreamURL is the address of the Jetstream server, a wss or ws URL without a path. It is allowed
	// only if eventSource is Jetstream. Defaults to the server's --jetstream-url, if set.
	// +optional
	JetstreamURL string `json:"jetstreamURL,omitempty"`
	// staleReads controls the result of a consistent read while the PDS is unreachable. Deny returns
	// 503. Allow returns the last known state with a warning. Defaults to Allow if access is Read or
	// credentialsRef is omitted, and to Deny otherwise.
	// +optional
	StaleReads StaleReadsPolicy `json:"staleReads,omitempty"`
	// execution controls whether the server runs the contracts in the repository's records. The
	// value is Follow or ObserveOnly. Defaults to Follow if access is ReadWrite, and to ObserveOnly
	// otherwise.
	// +optional
	Execution ExecutionPolicy `json:"execution,omitempty"`
}

// CredentialsReference names credentials in the server's credential provider. The name is resolved in
// the workspace of the referring object.
type CredentialsReference struct {
	// name of the credentials.
	// +required
	Name string `json:"name"`
}

// AtprotoRepoStatus is the observed state of a repository.
type AtprotoRepoStatus struct {
	// observedGeneration is the metadata.generation that was most recently reconciled.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// did is the DID of the account.
	// +optional
	DID string `json:"did,omitempty"`
	// handle of the account, according to its DID document.
	// +optional
	Handle string `json:"handle,omitempty"`
	// pds is the base URL of the PDS in use.
	// +optional
	PDS string `json:"pds,omitempty"`
	// rev is the latest observed revision of the repository.
	// +optional
	Rev string `json:"rev,omitempty"`
	// ingestedRev is the revision up to which the repository's records are served.
	// +optional
	IngestedRev string `json:"ingestedRev,omitempty"`
	// lagSeconds is how far ingestedRev is behind rev, in seconds. It is absent if the lag is unknown.
	// +optional
	LagSeconds *int64 `json:"lagSeconds,omitempty"`
	// access is the effective level of access. It is lower than spec.access if credentials are missing or
	// the PDS ignores swapRecord.
	// +optional
	Access RepoAccess `json:"access,omitempty"`
	// executeGranted is true if spec.execution was set to Follow by a user who has the RBAC verb
	// "execute". Only the server writes this field.
	// +optional
	ExecuteGranted bool `json:"executeGranted,omitempty"`
	// conditions of the repository, including Ready, Reachable, Authorized, Streaming and SwapSupported.
	// +optional
	// +patchMergeKey=type
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`
	// executor identifies the installation that requests guests for the account's records.
	// It is absent until an installation claims the account.
	// +optional
	Executor *ExecutorClaim `json:"executor,omitempty"`
	// swapMatchesLexicon is true if the PDS enforces swapRecord without any workaround. The server then
	// does not probe the PDS again after a restart.
	// +optional
	SwapMatchesLexicon bool `json:"swapMatchesLexicon,omitempty"`
	// notified lists at most 64 problems of the workspace whose end the notifier has yet to report.
	// +optional
	// +listType=atomic
	Notified []NotifiedProblem `json:"notified,omitempty"`
	// https is present if the installation's gateway obtains its own certificates.
	// +optional
	HTTPS *HTTPSStatus `json:"https,omitempty"`
}

// NotifiedProblem identifies a problem that a notification has reported.
type NotifiedProblem struct {
	// object is the name that the notification has used.
	// +required
	Object string `json:"object"`
	// kind is the kind of the object.
	// +required
	Kind string `json:"kind"`
	// name is the name of the object.
	// +optional
	Name string `json:"name,omitempty"`
	// contract is the name of the contract, if the problem concerns only one.
	// +optional
	Contract string `json:"contract,omitempty"`
	// reason is the reason of the problem.
	// +required
	Reason string `json:"reason"`
	// lostAward identifies the guest, if the problem is a loss.
	// +optional
	LostAward string `json:"lostAward,omitempty"`
}

// HTTPSStatus describes the certificates of a gateway.
type HTTPSStatus struct {
	// failures lists at most 64 hosts of routes whose certificate is missing or about to expire.
	// +optional
	// +listType=atomic
	Failures []CertificateFailure `json:"failures,omitempty"`
}

// CertificateFailure explains why a host has no current certificate.
type CertificateFailure struct {
	// host is the host of a route, or "*" for all other routes.
	// +required
	Host string `json:"host"`
	// reason is CertificatePending, DNSRecordMissing, ValidationUnreachable, WrongServer, AuthorityLimit,
	// ListenFailed or CertificateFailed.
	// +required
	Reason string `json:"reason"`
	// message describes the cause. It can quote the certificate authority.
	// +optional
	Message string `json:"message,omitempty"`
	// lastAttemptTime is when a request to the certificate authority last failed.
	// +optional
	LastAttemptTime *metav1.Time `json:"lastAttemptTime,omitempty"`
	// expiresAt is when the host's certificate expires. It is absent if the host has none.
	// +optional
	ExpiresAt *metav1.Time `json:"expiresAt,omitempty"`
}

// These are the reasons of a CertificateFailure.
const (
	// ReasonCertificatePending means that the gateway's first attempt has not finished.
	ReasonCertificatePending = "CertificatePending"
	// ReasonDNSRecordMissing means that the host has no address.
	ReasonDNSRecordMissing = "DNSRecordMissing"
	// ReasonValidationUnreachable means that the certificate authority cannot connect to the host's address.
	ReasonValidationUnreachable = "ValidationUnreachable"
	// ReasonWrongServer means that another server answers at the host's address.
	ReasonWrongServer = "WrongServer"
	// ReasonAuthorityLimit means that a rate limit of the certificate authority is exceeded.
	ReasonAuthorityLimit = "AuthorityLimit"
	// ReasonListenFailed means that the gateway could not open its ports.
	ReasonListenFailed = "ListenFailed"
	// ReasonCertificateFailed stands for any other cause.
	ReasonCertificateFailed = "CertificateFailed"
)
