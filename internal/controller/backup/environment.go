package backup

import (
	"context"

	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Key identifies a ComputeContract.
type Key struct{ Workspace, Name string }

// GetKind returns the kind of the object, for logging.
func (Key) GetKind() string { return "ComputeContract" }

// GetNamespace returns the workspace, which takes the place of a namespace in logs.
func (k Key) GetNamespace() string { return k.Workspace }

// GetName implements klog.KMetadata.
func (k Key) GetName() string { return k.Name }

// API is the controller's client for the API servers. A missing object results in a NotFound error.
type API interface {
	// Contract reads a ComputeContract from the server, not from a cache.
	Contract(ctx context.Context, k Key) (*v1alpha1.ComputeContract, error)
	// Sharing returns the ComputeContracts whose spec.backup names the repository. The result may come
	// from a cache, and the caller does not change it.
	Sharing(workspace, repository string) []*v1alpha1.ComputeContract
	// UpdateStatus writes the status and returns the updated contract. A stale resourceVersion causes a Conflict.
	UpdateStatus(ctx context.Context, c *v1alpha1.ComputeContract) (*v1alpha1.ComputeContract, error)
	// Holder returns the name of this installation in the awards of an AtprotoRepo.
	Holder(ctx context.Context, workspace, repo string) (string, error)
	// Evidence returns the earlier awards in the account of an AtprotoRepo.
	Evidence(ctx context.Context, workspace, repo string, query recovery.Query) (*recovery.Evidence, error)
}

// Storage finds the place that contains a workspace's repositories.
type Storage interface {
	// Locate returns the location that the Secret describes, or the default location if secret is nil.
	// It also returns the passwords to try. A new repository gets the first password.
	Locate(ctx context.Context, workspace string, secret *v1alpha1.SecretReference) (storage.Backend, []string, error)
}

// Guests logs in to guests.
type Guests interface {
	// Open logs in to the contract's guest. The session ends with ctx. If no guest answers, the error
	// wraps client.ErrUnreachable.
	Open(ctx context.Context, c *v1alpha1.ComputeContract) (Guest, error)
}

// Guest is a session with one guest. [transfer.Session] documents the methods that have no comment.
type Guest interface {
	// Phase returns the progress of the guest's user data.
	Phase(ctx context.Context) (guest.Phase, error)
	// Prepare runs the script of data.prepare unless it has run, and waits for its end. The Secret may be nil.
	Prepare(ctx context.Context, script string, secret map[string][]byte) (guest.Preparation, error)
	// Architecture returns the guest's processor architecture, or "" if the guest does not tell.
	Architecture(ctx context.Context) (string, error)
	// HasSecret reports whether the guest has received a Secret with this data.
	HasSecret(ctx context.Context, data map[string][]byte) (bool, error)
	// InheritImages gives a record to the runner of a Compose project.
	InheritImages(ctx context.Context, record project.ImageRecord) error
	// Ports returns the guest's listening ports.
	Ports(ctx context.Context) (guest.Ports, error)
	// UnsavedMounts returns the paths that a Compose project mounts, and that have files outside the given paths.
	UnsavedMounts(ctx context.Context, paths []string) ([]string, error)
	Backup(ctx context.Context, store transfer.Store, o transfer.BackupOptions) (transfer.BackupResult, error)
	Restore(ctx context.Context, source transfer.Source, o transfer.RestoreOptions) (transfer.RestoreResult, error)
	Fence(ctx context.Context, paths []string) (string, error)
	FenceState(ctx context.Context) (string, error)
	Unfence(ctx context.Context) error
	Kill(ctx context.Context) error
	Close() error
}

// Environment holds the dependencies of a Reconciler. The first four fields are required.
type Environment struct {
	API     API
	Guests  Guests
	Storage Storage
	Clock   clock.PassiveClock
	// Secrets is the source of the Secrets that guests receive.
	Secrets Secrets
	// DirectoryLost reports whether a workspace has the recovery key of another installation, but no
	// backups in its default location.
	DirectoryLost func(ctx context.Context, workspace string) (bool, error)
	// DirectoryEmptied reports whether a workspace's default location is empty although a guest has
	// backups there.
	DirectoryEmptied func(ctx context.Context, workspace string) (bool, error)
	// Infra returns a copy of the Infra that has the name of a guest's repository.
	Infra func(ctx context.Context, c *v1alpha1.ComputeContract) (*v1alpha1.Infra, error)
	// Orphan returns the key of the live award that has the disk of the award with the given at-uri. It
	// returns "" if there is none, or if a ComputeContract manages it.
	Orphan func(ctx context.Context, workspace, award string) (string, error)
	// Offers returns the ComputeOffers of a workspace. The caller does not change them.
	Offers func(workspace string) []hostingv1.ComputeOffer
	// Enqueue schedules a reconcile. Without it, a contract that waits for another one polls.
	Enqueue func(Key)
	// Recorder records Events. If it is nil, changes are only logged.
	Recorder events.EventRecorder
	// KeyCost is the cost of deriving the key of a new repository. Only tests set it.
	KeyCost int
}
