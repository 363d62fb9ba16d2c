package provider

import "errors"

var (
	// ErrStaleToken: a higher fencing token was seen, so whoever gave this one has lost the
	// lease.
	ErrStaleToken = errors.New("a higher fencing token was seen")
	// ErrStorageUnavailable means that the storage that contains the ledgers is missing. The
	// guests and their disks may still exist.
	ErrStorageUnavailable = errors.New("the provider's ledger is missing: check that the guests' volume is mounted")
	// ErrInteger: an integer that JSON can't tell from its neighbours.
	ErrInteger = errors.New("the integer is above 2^53-1")
)

// Codes say in one word what keeps a deployment from being ready. They are all that anybody
// but the reader of the controller's log learns of an error.
const (
	// CodeFailed is every error that isn't a RefusedError: it is tried again.
	CodeFailed = "ProviderFailed"
	// CodeIdentityUsed: the guests of this identity were deleted, and there are never others.
	CodeIdentityUsed = "IdentityUsed"
	// CodeIdentityTaken: the identity is another deployment's.
	CodeIdentityTaken = "IdentityTaken"
	// CodeDiskLost: the guests were there, and their disks are not.
	CodeDiskLost = "DiskLost"
	// CodeLedgerAhead means that the ledger contains a newer plan than the ManagedDeployment.
	CodeLedgerAhead = "LedgerAhead"
	// CodeLedgerMissing means that a ledger is expected and the provider does not find it.
	CodeLedgerMissing = "LedgerMissing"
	// CodeProviderUnknown means that no hosting controller with the provider has responded.
	CodeProviderUnknown = "ProviderUnknown"
	// CodeHostLost: the host that has the guests doesn't answer for them.
	CodeHostLost = "HostLost"
	// CodeImageUnknown: the provider has no such image.
	CodeImageUnknown = "ImageUnknown"
	// CodeImageDownloading means that the provider is downloading the image in the background.
	CodeImageDownloading = "ImageDownloading"
	// CodeHostDiskFull means that a guest is paused until the host's disk has free space.
	CodeHostDiskFull = "HostDiskFull"
	// CodeRegionUnknown: the provider has no such region.
	CodeRegionUnknown = "RegionUnknown"
	// CodeSecretsUnsupported: the provider has no store of secrets.
	CodeSecretsUnsupported = "SecretsUnsupported"
	// CodeSecretUnknown: the provider has no such secret for this tenant, or not that version.
	CodeSecretUnknown = "SecretUnknown"
	// CodeTenantRefused: the provider runs no guests for this tenant.
	CodeTenantRefused = "TenantRefused"
	// CodeNoRoom: the provider has no room for more guests.
	CodeNoRoom = "NoRoom"
	// CodePortTaken means that guests share the host's network and that a declared port is in use.
	CodePortTaken = "PortTaken"
	// CodeStopsAtOnce: a guest doesn't last, however often it is started.
	CodeStopsAtOnce = "StopsAtOnce"
	// CodeSandboxUnavailable: the host's kernel doesn't let guests be kept apart.
	CodeSandboxUnavailable = "SandboxUnavailable"
)

// RefusedError is an error that stays until the spec or the provider is another.
type RefusedError struct {
	// Code for everybody.
	Code string
	// Err is for the log; nil: the code says it all.
	Err error
}

// Error implements error.
func (r *RefusedError) Error() string {
	if r.Err == nil {
		return r.Code
	}
	return r.Code + ": " + r.Err.Error()
}

// Unwrap gives errors.Is the cause.
func (r *RefusedError) Unwrap() error { return r.Err }

// Refuse makes a RefusedError.
func Refuse(code string, err error) error { return &RefusedError{code, err} }

// CodeOf an error, and whether it is a RefusedError; "": there is no error.
func CodeOf(err error) (code string, refused bool) {
	var r *RefusedError
	var pending *PendingError
	switch {
	case err == nil:
		return "", false
	case errors.As(err, &r):
		return r.Code, true
	case errors.As(err, &pending):
		return pending.Code, false
	}
	return CodeFailed, false
}
