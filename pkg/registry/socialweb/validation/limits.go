package validation

import "socialweb.computer/infra-apiserver/internal/model"

// These limits apply to the declaration and match the lexicons. String lengths are in bytes of
// UTF-8.
const (
	// MaxDescription is the maximum length of spec.description.
	MaxDescription = 4096
	// MaxContracts is the maximum number of entries in spec.contracts.
	MaxContracts = 128
	// MaxVMName is the maximum length of vmName.
	MaxVMName = 253
	// MaxDIDs is the maximum number of entries in bidderDids and in denyBidderDids.
	MaxDIDs = 64
	// MaxDID is the maximum length of a DID, as defined by the atproto specification.
	MaxDID = 2048
	// MaxSSHKeys is the maximum number of entries in sshAuthorizedKeys.
	MaxSSHKeys = 64
	// MaxSSHKey is the maximum length of one key. A 16384-bit RSA key needs 2800 bytes.
	MaxSSHKey = 8192
	// MaxUserDataBytes limits userData.
	MaxUserDataBytes = model.MaxScriptBytes
	// MaxComputeKind limits computeKind.
	MaxComputeKind = 64
	// MaxPolicy is the maximum length of policy.
	MaxPolicy = 253
	// MaxPolicyArgs is the maximum number of entries in policyArgs.
	MaxPolicyArgs = 64
	// MaxPolicyArg is the maximum length of one entry in policyArgs.
	MaxPolicyArg = 1024
	// MaxVMReadyTimeoutSec is the maximum value of vmReadyTimeoutSec, which is one day.
	MaxVMReadyTimeoutSec = 86400
	// MaxKeepSeconds is the longest period for which a disk can be kept, in seconds: 30 days.
	MaxKeepSeconds = 2_592_000
	// MaxImage is the maximum length of image.
	MaxImage = 2048
	// MaxPorts is the maximum number of entries in ports.
	MaxPorts = 32
	// MinTTLSeconds is the minimum value of ttlSeconds.
	MinTTLSeconds = 60
	// MaxTTLSeconds is the maximum value of ttlSeconds, which is ten years.
	MaxTTLSeconds = 315360000
)

// These limits apply to the status.
const (
	// MaxContractStatuses is the maximum number of entries in status.contracts and in
	// status.requests. It exceeds MaxContracts, because a removed contract stays listed until it is
	// released.
	MaxContractStatuses = 256
	// MaxRecipient is the maximum length of the fingerprint of a Secret's recipient.
	MaxRecipient = 128
	// MaxUID is the maximum length of a ComputeContract's UID, which another server may have
	// assigned.
	MaxUID = 128
	// MaxMessage is the maximum length of the message in a contract's status.
	MaxMessage = 1024
	// MaxATURI is the maximum length of an at-uri, as defined by the atproto specification.
	MaxATURI = 8192
	// MaxConditions is the maximum number of conditions of an object.
	MaxConditions = 32
)

// These limits apply to the total size. A PDS rejects a request body over 1,000,000 bytes. The
// limit for an etcd request is 1.5 MB, and one request can contain the object twice: in the view
// and in the intent. After MaxDeclarationBytes and MaxStatusBytes, a record has 300,000 bytes left
// for other clients' fields.
const (
	// MaxDeclarationBytes is the maximum combined size of description and contracts, encoded as
	// JSON.
	MaxDeclarationBytes = 400_000
	// MaxStatusBytes is the maximum size of status.contracts, encoded as JSON.
	MaxStatusBytes = 300_000
)

// These limits apply to a ComputeContract.
const (
	// MaxEndpoint is the maximum length of status.endpoint.
	MaxEndpoint = 2048
	// MaxEndpoints is the maximum number of entries in status.endpoints: one for SSH and one for
	// each port.
	MaxEndpoints = MaxPorts + 1
	// MaxAddress is the maximum length of an endpoint's address, which can be a host name.
	MaxAddress = 253
	// MaxHostKeys is the maximum number of entries in status.sshHostKeys.
	MaxHostKeys = 8
	// MaxHostKey is the maximum length of a host key, and of an attempt's authorizedKey.
	MaxHostKey = 2048
	// MaxHolder is the maximum length of an attempt's holder, which is a record key.
	MaxHolder = 512
)

// These limits apply to a collection.
const (
	// MaxCollectionItems is the upper limit of spec.maxItems and of the number of entries in
	// status.children.
	MaxCollectionItems = 10000
	// MaxChildrenBytes is the maximum size of status.children, encoded as JSON. It keeps the object
	// below etcd's request limit of 1.5 MB.
	MaxChildrenBytes = 1_000_000
)

// MaxURL is the maximum length of a URL in an AtprotoRepo.
const MaxURL = 2048
