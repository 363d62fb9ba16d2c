package infra

import (
	"fmt"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These are the names of the informers' indexes.
const (
	indexOwner = "holder" // ComputeContracts by the uid of their deployment
	indexRepo  = "repo"   // deployments by workspace/AtprotoRepo
)

// informers implements Cache with informers.
type informers struct {
	shared *framework.Informers

	infras, ephemerals       cache.SharedIndexInformer
	computeContracts         cache.SharedIndexInformer
	repos                    cache.SharedIndexInformer
	collections, ephemeralCs cache.SharedIndexInformer
}

var _ Cache = (*informers)(nil)

func newInformers(shared *framework.Informers) (*informers, error) {
	i := &informers{
		shared: shared, infras: shared.Infras(), ephemerals: shared.EphemeralInfras(), repos: shared.AtprotoRepos(),
		collections: shared.InfraCollections(), ephemeralCs: shared.EphemeralInfraCollections(), computeContracts: shared.ComputeContracts(),
	}
	for _, informer := range []cache.SharedIndexInformer{i.infras, i.ephemerals} {
		if err := informer.AddIndexers(cache.Indexers{indexRepo: byRepo}); err != nil {
			return nil, fmt.Errorf("add index: %w", err)
		}
	}
	if err := i.computeContracts.AddIndexers(cache.Indexers{indexOwner: byOwner}); err != nil {
		return nil, fmt.Errorf("add index: %w", err)
	}
	return i, nil
}

func (i *informers) all() []cache.SharedIndexInformer {
	return []cache.SharedIndexInformer{i.infras, i.ephemerals, i.computeContracts, i.repos, i.collections, i.ephemeralCs}
}

// Deployment implements Cache.
func (i *informers) Deployment(k Key) *lifecycle.Deployment {
	if k.Kind == lifecycle.KindEphemeralInfra {
		if o := framework.Get[*v1alpha1.EphemeralInfra](i.ephemerals, k.cacheKey()); o != nil {
			return deploymentOf(o)
		}
		return nil
	}
	if o := framework.Get[*v1alpha1.Infra](i.infras, k.cacheKey()); o != nil {
		return deploymentOf(o)
	}
	return nil
}

// deploymentOf converts a cached Infra or EphemeralInfra.
func deploymentOf(o any) *lifecycle.Deployment {
	var d *lifecycle.Deployment
	switch o := o.(type) {
	case *v1alpha1.Infra:
		d = lifecycle.FromInfra(o)
	case *v1alpha1.EphemeralInfra:
		d = lifecycle.FromEphemeralInfra(o)
	}
	d.ObjectMeta = framework.WithoutNamespace(d.ObjectMeta)
	return d
}

// Contract implements Cache.
func (i *informers) Contract(k Key) *v1alpha1.ComputeContract {
	return contractOf(framework.Get[*v1alpha1.ComputeContract](i.computeContracts, k.cacheKey()))
}

func contractOf(o *v1alpha1.ComputeContract) *v1alpha1.ComputeContract {
	if o == nil {
		return nil
	}
	cc := *o
	cc.ObjectMeta = framework.WithoutNamespace(cc.ObjectMeta)
	return &cc
}

// ContractsOf implements Cache.
func (i *informers) ContractsOf(owner types.UID) []*v1alpha1.ComputeContract {
	contracts := framework.ByIndex[*v1alpha1.ComputeContract](i.computeContracts, indexOwner, string(owner))
	for n, cc := range contracts {
		contracts[n] = contractOf(cc)
	}
	return contracts
}

// Repo implements Cache.
func (i *informers) Repo(workspace, name string) *v1alpha1.AtprotoRepo {
	return framework.Get[*v1alpha1.AtprotoRepo](i.repos, workspace+"/"+name)
}

// Collection implements Cache.
func (i *informers) Collection(kind, workspace, name string) *lifecycle.Collection {
	if kind == lifecycle.KindEphemeralInfra {
		if o := framework.Get[*v1alpha1.EphemeralInfraCollection](i.ephemeralCs, workspace+"/"+name); o != nil {
			return &lifecycle.Collection{Name: name, Repo: o.Spec.RepoRef.Name, Execution: o.Spec.Execution, Granted: o.Status.ExecuteGranted}
		}
		return nil
	}
	if o := framework.Get[*v1alpha1.InfraCollection](i.collections, workspace+"/"+name); o != nil {
		return &lifecycle.Collection{Name: name, Repo: o.Spec.RepoRef.Name, Execution: o.Spec.Execution, Granted: o.Status.ExecuteGranted}
	}
	return nil
}

func byOwner(o any) ([]string, error) {
	if uid := lifecycle.HolderUID(o.(*v1alpha1.ComputeContract)); uid != "" {
		return []string{string(uid)}, nil
	}
	return nil, nil
}

func byRepo(o any) ([]string, error) {
	d := deploymentOf(o)
	if d.Spec.Record == nil {
		return nil, nil
	}
	return []string{framework.WorkspaceOf(d) + "/" + d.Spec.Record.RepoRef.Name}, nil
}
