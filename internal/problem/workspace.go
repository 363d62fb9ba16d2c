package problem

import (
	"context"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/client"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The problems of a workspace depend on these kinds, and on AtprotoRepos.
var (
	RentingKinds = []*client.Kind{client.Infras, client.EphemeralInfras, client.ComputeContracts}
	HostingKinds = []*client.Kind{client.ComputeOffers, client.ManagedDeployments}
)

// Workspace contains the objects of a workspace.
type Workspace struct {
	Deployments []*client.Deployment
	// Contracts contains the ComputeContracts by name.
	Contracts map[string]*v1alpha1.ComputeContract
	Repos     []v1alpha1.AtprotoRepo
	Offers    []hosting.ComputeOffer
	Hosted    []hosting.ManagedDeployment
	// Unread contains the error for each kind that could not be read.
	Unread map[*client.Kind]error
}

// NewWorkspace returns a workspace without objects.
func NewWorkspace() *Workspace {
	return &Workspace{Contracts: map[string]*v1alpha1.ComputeContract{}, Unread: map[*client.Kind]error{}}
}

// Read reads a workspace from the server's cache, so that an outage of a PDS hides nothing. The
// second client is for the cluster that serves ComputeContracts.
func Read(ctx context.Context, c, contracts *client.Client) *Workspace {
	w := NewWorkspace()
	for _, k := range slices.Concat([]*client.Kind{client.AtprotoRepos}, RentingKinds, HostingKinds) {
		source := c
		if k == client.ComputeContracts {
			source = contracts
		}
		w.AddError(k, source.FailFast().Each(ctx, k, metav1.ListOptions{ResourceVersion: "0"}, w.Add))
	}
	return w
}

// Add adds an object, which the workspace never modifies.
func (w *Workspace) Add(obj runtime.Object) {
	switch o := obj.(type) {
	case *v1alpha1.Infra, *v1alpha1.EphemeralInfra:
		w.Deployments = append(w.Deployments, client.AsDeployment(o))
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
func (w *Workspace) AddError(k *client.Kind, err error) {
	switch {
	case err == nil:
	case apierrors.IsNotFound(err) && k != client.AtprotoRepos: // Every installation serves AtprotoRepos.
	case apierrors.IsForbidden(err) && slices.Contains(HostingKinds, k): // The user only rents guests.
	default:
		w.Unread[k] = err
	}
}
