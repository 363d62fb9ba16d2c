package framework

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/informers/externalversions"
)

// logWatchError logs a failed list or watch, except during shutdown. The reflector retries it.
func logWatchError(ctx context.Context, _ *cache.Reflector, err error) {
	if ctx.Err() == nil && !errors.Is(err, io.EOF) {
		klog.FromContext(ctx).Info("Watch failed, retrying", "err", err)
	}
}

// Informers has one informer for each kind, which the controllers of a process share. The informers watch
// all workspaces, and set each object's namespace to its workspace. Nobody may change a cached object.
type Informers struct {
	server, contracts, hosting rest.Interface

	running    sync.WaitGroup
	mu         sync.Mutex // guards byResource, and the field "started" of its values
	byResource map[string]*Informer
}

// NewInformers returns the informers for a server. The second argument is the server of the ComputeContracts
// if that is another one, and otherwise nil.
func NewInformers(server, contracts *rest.Config, workspaces bool) (*Informers, error) {
	own, err := NewClients(server, workspaces)
	if err != nil {
		return nil, err
	}
	other := own
	if contracts != nil {
		if other, err = NewClients(contracts, workspaces); err != nil {
			return nil, err
		}
	}
	i := &Informers{byResource: map[string]*Informer{}}
	var errs [3]error
	i.server, errs[0] = own.informerREST(v1alpha1.SchemeGroupVersion, socialwebCodecs)
	i.contracts, errs[1] = other.informerREST(v1alpha1.SchemeGroupVersion, socialwebCodecs)
	i.hosting, errs[2] = own.informerREST(hostingv1alpha1.SchemeGroupVersion, hostingCodecs)
	return i, errors.Join(errs[:]...)
}

// OrNew returns the receiver, or new informers if the receiver is nil.
func (i *Informers) OrNew(server, contracts *rest.Config, workspaces bool) (*Informers, error) {
	if i != nil {
		return i, nil
	}
	return NewInformers(server, contracts, workspaces)
}

// AtprotoRepos returns the informer of that kind.
func (i *Informers) AtprotoRepos() *Informer {
	return i.informer(i.server, "atprotorepos", &v1alpha1.AtprotoRepo{})
}

// Infras returns the informer of that kind.
func (i *Informers) Infras() *Informer {
	return i.informer(i.server, "infras", &v1alpha1.Infra{})
}

// EphemeralInfras returns the informer of that kind.
func (i *Informers) EphemeralInfras() *Informer {
	return i.informer(i.server, "ephemeralinfras", &v1alpha1.EphemeralInfra{})
}

// InfraCollections returns the informer of that kind.
func (i *Informers) InfraCollections() *Informer {
	return i.informer(i.server, "infracollections", &v1alpha1.InfraCollection{})
}

// EphemeralInfraCollections returns the informer of that kind.
func (i *Informers) EphemeralInfraCollections() *Informer {
	return i.informer(i.server, "ephemeralinfracollections", &v1alpha1.EphemeralInfraCollection{})
}

// ComputeContracts returns the informer of that kind.
func (i *Informers) ComputeContracts() *Informer {
	informer := i.informer(i.contracts, "computecontracts", &v1alpha1.ComputeContract{})
	_ = informer.AddIndexers(cache.Indexers{indexOwner: byOwner}) // It fails after the first call.
	return informer
}

// ComputeOffers returns the informer of that kind.
func (i *Informers) ComputeOffers() *Informer {
	return i.informer(i.hosting, "computeoffers", &hostingv1alpha1.ComputeOffer{})
}

// ManagedDeployments returns the informer of that kind.
func (i *Informers) ManagedDeployments() *Informer {
	return i.informer(i.hosting, "manageddeployments", &hostingv1alpha1.ManagedDeployment{})
}

func (i *Informers) informer(client rest.Interface, resource string, example runtime.Object) *Informer {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.byResource[resource] == nil {
		i.byResource[resource] = newInformer(cache.NewFilteredListWatchFromClient(client, resource, "", fromCache), example)
	}
	return i.byResource[resource]
}

// StartWithContext starts the informers that have been requested and do not run yet.
func (i *Informers) StartWithContext(ctx context.Context) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, informer := range i.byResource {
		if !informer.started {
			informer.started = true
			i.running.Go(func() { informer.RunWithContext(ctx) })
		}
	}
}

// Shutdown waits until the informers have stopped.
func (i *Informers) Shutdown() { i.running.Wait() }

// Informer is an informer that also says whether its cache is current.
type Informer struct {
	cache.SharedIndexInformer
	started  bool
	answered chan struct{}
	err      atomic.Pointer[error]
}

func newInformer(source *cache.ListWatch, example runtime.Object) *Informer {
	i := &Informer{answered: make(chan struct{})}
	record := func(err error) {
		if i.err.Swap(&err) == nil {
			close(i.answered)
		}
	}
	observed := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			list, err := source.ListWithContext(ctx, o)
			record(err)
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			w, err := source.WatchWithContext(ctx, o)
			if _, answered := errors.AsType[*apierrors.StatusError](err); !answered { // Otherwise a list follows.
				record(err)
			}
			return w, err
		},
	}
	i.SharedIndexInformer = cache.NewSharedIndexInformer(cache.ToListWatcherWithWatchListSemantics(observed, cachedReads{}), example, 0,
		cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	_ = errors.Join(i.SetTransform(withoutManagedFields), i.SetWatchErrorHandlerWithContext(logWatchError)) // They fail only after the start.
	return i
}

// Err returns the error of the last request. The cache keeps its objects meanwhile.
func (i *Informer) Err() error {
	if err := i.err.Load(); err != nil {
		return *err
	}
	return nil
}

// AwaitAnswer waits until the cache has synced, its first list has failed, or ctx has ended.
func (i *Informer) AwaitAnswer(ctx context.Context) {
	select {
	case <-i.answered:
	case <-ctx.Done():
	}
	if i.Err() == nil {
		cache.WaitFor(ctx, "", i.HasSyncedChecker())
	}
}

// InformerOptions returns the options for a generated informer factory whose objects differ from those of Informers.
func InformerOptions() []externalversions.SharedInformerOption {
	return []externalversions.SharedInformerOption{externalversions.WithTweakListOptions(fromCache)}
}

// fromCache makes a list use the server's cache, even after a watch has expired.
func fromCache(o *metav1.ListOptions) {
	if o.ResourceVersion == "" {
		o.ResourceVersion = "0"
	}
}

func withoutManagedFields(o any) (any, error) {
	if m, ok := o.(metav1.Object); ok {
		m.SetManagedFields(nil)
	}
	return o, nil
}

// Get returns an object from an informer's cache, or nil if it is not cached.
func Get[T any](informer cache.SharedIndexInformer, key string) (none T) {
	o, ok, err := informer.GetIndexer().GetByKey(key)
	if err != nil || !ok {
		return none
	}
	return o.(T)
}

// ByIndex returns the objects in an informer's cache that have a value in an index. The index must exist.
func ByIndex[T any](informer cache.SharedIndexInformer, index, value string) []T {
	found, _ := informer.GetIndexer().ByIndex(index, value) // It fails only without the index.
	objects := make([]T, len(found))
	for i, o := range found {
		objects[i] = o.(T)
	}
	return objects
}
