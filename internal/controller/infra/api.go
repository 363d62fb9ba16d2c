package infra

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// API is the controller's client. It bypasses the cache, and returns Kubernetes API errors such as NotFound.
type API interface {
	// Deployment reads a deployment from the server, bypassing the cache.
	Deployment(ctx context.Context, k Key) (*lifecycle.Deployment, error)
	// CheckRecord makes the server read the record of an EphemeralInfra. It fails if the server cannot do that,
	// even if the AtprotoRepo allows stale reads.
	CheckRecord(ctx context.Context, k Key) error
	// UpdateStatus writes the status and returns the updated deployment. A stale resourceVersion
	// causes a Conflict. A caller can therefore write an unchanged status to verify that its copy
	// of the deployment is current.
	UpdateStatus(ctx context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error)
	// AddFinalizer adds the finalizer if the resourceVersion is current, and returns the updated deployment.
	AddFinalizer(ctx context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error)
	// RemoveFinalizer removes the deployment's finalizer if the resourceVersion is current.
	RemoveFinalizer(ctx context.Context, d *lifecycle.Deployment) error
	// DeleteDeployment deletes a deployment if its UID matches.
	DeleteDeployment(ctx context.Context, d *lifecycle.Deployment) error
	// Evidence returns the evidence of earlier requests in an AtprotoRepo's repository.
	Evidence(ctx context.Context, workspace, repo string, query recovery.Query) (*recovery.Evidence, error)

	// Contract reads a ComputeContract.
	Contract(ctx context.Context, workspace, name string) (*v1alpha1.ComputeContract, error)
	// ContractsOf lists the ComputeContracts with a deployment's labels. Some may belong to another owner.
	ContractsOf(ctx context.Context, d *lifecycle.Deployment) ([]*v1alpha1.ComputeContract, error)
	// Create creates a ComputeContract with a server-side apply that does not force conflicts. It
	// returns a Conflict or Invalid error if another owner uses the name.
	Create(ctx context.Context, d *lifecycle.Deployment, a *lifecycle.Action) error
	// Release sets spec.release on a ComputeContract if its UID matches.
	Release(ctx context.Context, workspace, name string, uid types.UID) error
	// SetPower sets the power request of a ComputeContract if its UID matches.
	SetPower(ctx context.Context, workspace, name string, uid types.UID, power v1alpha1.AwardPower) error
	// SetBaseline sets AnnotationBaseline on a ComputeContract if its UID matches.
	SetBaseline(ctx context.Context, workspace, name string, uid types.UID, baseline string) error
	// SetData applies the difference between the spec and annotations of seen and those of edited, if
	// the resourceVersion of seen is current.
	SetData(ctx context.Context, seen, edited *v1alpha1.ComputeContract) error
	// Delete deletes a ComputeContract if its UID matches.
	Delete(ctx context.Context, workspace, name string, uid types.UID) error
	// Withdraw sets a ComputeContract's phase to Released if the resourceVersion is current.
	Withdraw(ctx context.Context, c *v1alpha1.ComputeContract) error
	// SetConditions writes a ComputeContract's conditions if the resourceVersion is current.
	SetConditions(ctx context.Context, c *v1alpha1.ComputeContract, conditions []metav1.Condition) error
	// Disown replaces an owner reference with an annotation if the owner is on another server. It
	// reports whether it has changed the ComputeContract.
	Disown(ctx context.Context, c *v1alpha1.ComputeContract) (bool, error)
	// RemoveContractFinalizer removes a ComputeContract's finalizer if the resourceVersion is current.
	RemoveContractFinalizer(ctx context.Context, c *v1alpha1.ComputeContract) error
}

// Cache reads from informers, and may be arbitrarily stale. Its methods return nil for missing
// objects. Do not modify the results.
type Cache interface {
	// Deployment returns an Infra or an EphemeralInfra.
	Deployment(k Key) *lifecycle.Deployment
	// Contract returns a ComputeContract.
	Contract(k Key) *v1alpha1.ComputeContract
	// ContractsOf returns the ComputeContracts that a deployment controls.
	ContractsOf(owner types.UID) []*v1alpha1.ComputeContract
	// Repo returns an AtprotoRepo.
	Repo(workspace, name string) *v1alpha1.AtprotoRepo
	// Collection returns an InfraCollection, or an EphemeralInfraCollection if kind is EphemeralInfra.
	Collection(kind, workspace, name string) *lifecycle.Collection
}
