package repostore

import (
	"fmt"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
	"k8s.io/apiserver/pkg/storage/value"
	plaintext "k8s.io/apiserver/pkg/storage/value/encrypt/identity"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/explicit"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/storage/watchresume"
)

// noResource is the resource in errors that do not concern a single object.
var noResource = schema.GroupResource{}

// Decorator wires the storage of a record-backed kind:
//
//	genericregistry.Store → resuming → CacheDelegator ─┬→ Cacher → upstream store with the barrier as its "current revision"
//	                                                   └→ Store → upstream store
//
// The Cacher needs its own wrapper around the upstream store. If the Cacher used the upstream store
// directly, it would return stale results for consistent list requests. If it used Store, it would
// not become ready during a PDS outage.
func (h *Hub) Decorator(m mapping.Mapper) generic.StorageDecorator {
	return h.decorate(func(c storeConfig) (storage.Interface, DryRunner) {
		c.mapper, c.annotated = m, true
		s := newStore(h, c)
		served := s.forREST()
		return served, s
	}, objectdb.WithoutStamp, "/views")
}

// PlainDecorator builds the storage for a kind that has no records and is stored only in etcd.
func (h *Hub) PlainDecorator() generic.StorageDecorator {
	return h.decorate(func(c storeConfig) (storage.Interface, DryRunner) { return c.raw, noopDryRunner{} }, func(t value.Transformer) value.Transformer { return t }, "")
}

func (h *Hub) decorate(wrap func(storeConfig) (storage.Interface, DryRunner), seal func(value.Transformer) value.Transformer, under string) generic.StorageDecorator {
	return func(
		config *storagebackend.ConfigForResource, resourcePrefix string,
		_ func(runtime.Object) (string, error), newFunc, newListFunc func() runtime.Object,
		attrs storage.AttrFunc, triggers storage.IndexerFuncs, indexers *cache.Indexers,
	) (storage.Interface, factory.DestroyFunc, error) {
		c := *config
		c.Prefix = h.db.Keys.Prefix + under
		inner := c.Transformer
		if inner == nil {
			inner = plaintext.NewEncryptCheckTransformer()
		}
		c.Transformer = seal(inner)
		raw, destroyRaw, err := generic.NewRawStorage(&c, newFunc, newListFunc, resourcePrefix)
		if err != nil {
			return nil, nil, err
		}
		raw = timeoutStorage{raw, h.db.Watchdog}
		store, dryRunner := wrap(storeConfig{raw: raw, resource: c.GroupResource, resourcePrefix: resourcePrefix, codec: c.Codec, transformer: inner})
		var cached storage.Interface = pagedStorage{raw}
		if store != raw {
			cached = pagedStorage{cacheStorage{raw, h}}
		}
		delegator, stop, err := behindCache(store, cacher.Config{
			Storage: cached, Versioner: storage.APIObjectVersioner{}, GroupResource: c.GroupResource,
			EventsHistoryWindow: c.EventsHistoryWindow, ResourcePrefix: resourcePrefix, KeyFunc: workspaceKeyFunc(resourcePrefix),
			NewFunc: newFunc, NewListFunc: newListFunc, GetAttrsFunc: attrs, IndexerFuncs: triggers, Indexers: indexers, Codec: c.Codec,
		})
		if err != nil {
			destroyRaw()
			return nil, nil, err
		}
		var once sync.Once
		var front storage.Interface = oldEtcdStorage{delegator, store}
		if records, ok := dryRunner.(*Store); ok {
			front = oneNameStorage{front, records}
		}
		resuming := watchresume.New(front, h.db.Etcd, c.Prefix+strings.TrimSuffix(resourcePrefix, "/")+"/")
		return dryRunStorage{resuming, dryRunner}, func() {
			once.Do(func() {
				stop()
				destroyRaw()
			})
		}, nil
	}
}

// dryRunStorage is a storage that also evaluates dry runs.
type dryRunStorage struct {
	explicit.Interface
	DryRunner
}

// pagedStorage makes a Cacher load its initial state with a paginated list instead of a watch list.
// A watch list collects objects by namespace and name, so objects with the same name in different
// workspaces would overwrite each other.
type pagedStorage struct{ explicit.Interface }

// IsWatchListSemanticsUnSupported is the method that client-go's watchlist package checks for.
func (pagedStorage) IsWatchListSemanticsUnSupported() bool { return true }

// behindCache wraps store in a CacheDelegator, whose Cacher is configured by c.
func behindCache(store storage.Interface, c cacher.Config) (d *cacher.CacheDelegator, stop func(), err error) {
	watched, err := cacher.NewCacherFromConfig(c)
	if err != nil {
		return nil, nil, err
	}
	d = cacher.NewCacheDelegator(watched, store)
	return d, func() {
		d.Stop()
		watched.Stop()
	}, nil
}

// workspaceKeyFunc returns a function that computes an object's storage key. The cache has no
// request context, so the function reads the workspace from the object's annotation.
func workspaceKeyFunc(resourcePrefix string) func(runtime.Object) (string, error) {
	return func(obj runtime.Object) (string, error) {
		accessor, err := meta.Accessor(obj)
		if err != nil {
			return "", err
		}
		ws := accessor.GetAnnotations()[workspaces.Annotation]
		if ws == "" {
			return "", fmt.Errorf("%q lacks the annotation %s", accessor.GetName(), workspaces.Annotation)
		}
		return objectdb.RefOf(resourcePrefix, ws, accessor.GetName()).Key, nil
	}
}
