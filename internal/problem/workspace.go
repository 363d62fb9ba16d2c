package problem

import (
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/model/view"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The problems of a workspace depend on these kinds, and on AtprotoRepos.
var (
	RentingKinds = []*view.Kind{view.Infras, view.EphemeralInfras, view.ComputeContracts}
	HostingKinds = []*view.Kind{view.ComputeOffers, view.ManagedDeployments}
)

// Workspace contains the objects of a workspace.
type Workspace struct {
	Deployments []*view.Deployment
	// Contracts contains the ComputeContracts by name.
	Contracts map[string]*v1alpha1.ComputeContract
	Repos     []v1alpha1.AtprotoRepo
	Offers    []hosting.ComputeOffer
	Hosted    []hosting.ManagedDeployment
	// Key is the state of the recovery key. It matters only if UsesRecoveryKey returns true.
	Key KeyState
	// Unread contains the error for each kind that could not be read.
	Unread map[*view.Kind]error
	// Partial is true if the user may read only the deployments that a command names.
	Partial bool
}

// NewWorkspace returns a workspace without objects.
func NewWorkspace() *Workspace {
	return &Workspace{Contracts: map[string]*v1alpha1.ComputeContract{}, Unread: map[*view.Kind]error{}}
}

// Add adds an object, which the workspace never modifies.
func (w *Workspace) Add(obj runtime.Object) {
	switch o := obj.(type) {
	case *v1alpha1.Infra, *v1alpha1.EphemeralInfra:
		w.Deployments = append(w.Deployments, view.AsDeployment(o))
	case *v1alpha1.ComputeContract:
		w.Contracts[o.Name] = o
	case *v1alpha1.AtprotoRepo:
		w.Repos = append(w.Repos, *o)
	case *hosting.ComputeOffer:
		w.Offers = append(w.Offers, *o)
	case *hosting.ManagedDeployment:
		w.Hosted = append(w.Hosted, *o)
	}
}

// AddError records the result of a list. It ignores the errors that hide no problem.
func (w *Workspace) AddError(k *view.Kind, err error) {
	switch {
	case err == nil:
	case apierrors.IsNotFound(err) && k != view.AtprotoRepos: // Every installation serves AtprotoRepos.
	case apierrors.IsForbidden(err) && slices.Contains(HostingKinds, k): // The user only rents guests.
	default:
		w.Unread[k] = err
	}
}
