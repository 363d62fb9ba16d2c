package provider

import "errors"

var (
	// ErrStaleToken means that the ledger has a higher fencing token than the call, so the caller
	// has lost its lease.
	ErrStaleToken = errors.New("a higher fencing token was seen")
	// ErrStorageUnavailable means that the provider cannot find the storage in which it keeps its
	// ledgers. The guests and their disks may still exist.
	ErrStorageUnavailable = errors.New("the provider's ledger is missing: check that the guests' volume is mounted")
	// ErrPoolUnsupported means that the provider cannot boot guests before they are requested.
	ErrPoolUnsupported = errors.New("the provider does not support a warm pool")
	// ErrInteger means that an integer is too large to be represented exactly in JSON.
	ErrInteger = errors.New("the integer is above 2^53-1")
)

// A diagnostic code identifies the reason why a deployment is not ready. Tenants see only the code.
// The error message appears only in the controller's log.
const (
	// CodeFailed is the code of every error that has no other code. The call is retried.
	CodeFailed = "ProviderFailed"
	// CodeIdentityUsed means that the guests with the deployment's spec.identity were already
	// deleted. An identity cannot be reused.
	CodeIdentityUsed = "IdentityUsed"
	// CodeIdentityTaken means that the deployment's spec.identity belongs to another deployment.
	CodeIdentityTaken = "IdentityTaken"
	// CodeDiskLost means that the disk of an existing guest is missing.
	CodeDiskLost = "DiskLost"
	// CodeDiskNotKept means that the provider does not have the kept disk that the spec names.
	CodeDiskNotKept = "DiskNotKept"
	// CodeDiskNotGrown means that a guest runs with its earlier, smaller disk.
	CodeDiskNotGrown = "DiskNotGrown"
	// CodeLedgerAhead means that the ledger contains a newer plan than the ManagedDeployment.
	CodeLedgerAhead = "LedgerAhead"
	// CodeLedgerMissing means that a ledger is expected and the provider does not find it.
	CodeLedgerMissing = "LedgerMissing"
	// CodeProviderUnknown means that no running hosting controller has responded for the
	// deployment's provider.
	CodeProviderUnknown = "ProviderUnknown"
	// CodeHostLost means that the controller on the guests' host does not respond.
	CodeHostLost = "HostLost"
	// CodeImageUnknown means that the provider has no such image.
	CodeImageUnknown = "ImageUnknown"
	// CodeImageDownloading means that the provider is downloading the image in the background.
	CodeImageDownloading = "ImageDownloading"
	// CodeImageUnavailable means that the provider cannot download the image at the moment.
	CodeImageUnavailable = "ImageUnavailable"
	// CodeHostDiskFull means that a guest is paused, or cannot start, until the host's disk has free space.
	CodeHostDiskFull = "HostDiskFull"
	// CodeHostDiskReadOnly means that the provider cannot write to the guests' volume.
	CodeHostDiskReadOnly = "HostDiskReadOnly"
	// CodeHypervisorUnavailable means that the program that runs virtual machines is missing, too old or broken.
	CodeHypervisorUnavailable = "HypervisorUnavailable"
	// CodeRegionUnknown means that the provider has no such region.
	CodeRegionUnknown = "RegionUnknown"
	// CodeSecretsUnsupported means that the provider has no secret store.
	CodeSecretsUnsupported = "SecretsUnsupported"
	// CodeSecretUnknown means that the tenant has no such secret or version.
	CodeSecretUnknown = "SecretUnknown"
	// CodeTenantRefused means that the provider does not allow this tenant.
	CodeTenantRefused = "TenantRefused"
	// CodeNoRoom means that the provider does not have enough capacity.
	CodeNoRoom = "NoRoom"
	// CodePortTaken means that one of the guest's declared ports is already in use on the host. It
	// applies to guests that share the host's network.
	CodePortTaken = "PortTaken"
	// CodeStopsAtOnce means that a guest keeps stopping soon after it starts.
	CodeStopsAtOnce = "StopsAtOnce"
	// CodeSandboxUnavailable means that the host cannot isolate guests.
	CodeSandboxUnavailable = "SandboxUnavailable"
)

// RefusedError is an error that persists until the spec or the provider changes.
type RefusedError struct {
	// Code is the diagnostic code.
	Code string
	// Err is the cause, for the log. It may be nil.
	Err error
}

// Error implements error.
func (r *RefusedError) Error() string {
	if r.Err == nil {
		return r.Code
	}
	return r.Code + ": " + r.Err.Error()
}

// Unwrap returns the cause.
func (r *RefusedError) Unwrap() error { return r.Err }

// Refuse returns a RefusedError.
func Refuse(code string, err error) error { return &RefusedError{code, err} }

// CodeOf returns the diagnostic code of err, and reports whether err is a RefusedError. If err is
// nil, the code is empty.
func CodeOf(err error) (code string, refused bool) {
	var r *RefusedError
	var pending *PendingError
	var problem *Problem
	switch {
	case err == nil:
		return "", false
	case errors.As(err, &r):
		return r.Code, true
	case errors.As(err, &pending):
		return pending.Code, false
	case errors.As(err, &problem):
		return problem.Code, false
	}
	return CodeFailed, false
}
