package repostore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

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
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/storage/watchresume"
)

// noResource stands in errors of reads that no single object caused.
var noResource = schema.GroupResource{}

// Decorator wires the storage of a record-backed kind:
//
//	genericregistry.Store → resuming → CacheDelegator ─┬→ Cacher → stock store with the barrier as its "current revision"
//	                                                   └→ Store → stock store
//
// The Cacher over the bare stock store would answer consistent lists silently
// stale; over Store it would never become ready while a PDS is down.
func (h *Hub) Decorator(m mapping.Mapper) generic.StorageDecorator {
	return h.decorate(func(c storeConfig) (storage.Interface, DryRunner) {
		c.mapper, c.annotated = m, true
		s := newStore(h, c)
		served := s.forREST()
		return served, s
	}, objectdb.WithoutStamp, "/views")
}

// PlainDecorator wires a kind that etcd alone stores, beside the views.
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
		raw = timeoutStorage{raw}
		store, rehearse := wrap(storeConfig{raw: raw, resource: c.GroupResource, resourcePrefix: resourcePrefix, codec: c.Codec, transformer: inner})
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
		resuming := watchresume.New(delegator, h.db.Etcd, c.Prefix+strings.TrimSuffix(resourcePrefix, "/")+"/")
		return dryRunStorage{resuming, rehearse}, func() {
			once.Do(func() {
				stop()
				destroyRaw()
			})
		}, nil
	}
}

// dryRunStorage is a storage that dry runs can ask.
type dryRunStorage struct {
	storage.Interface
	DryRunner
}

// pagedStorage is a storage that a Cacher reads in pages at its start. A stream it would
// collect by namespace and name: of all objects of one name, in whatever workspaces,
// one would be left.
type pagedStorage struct{ storage.Interface }

// IsWatchListSemanticsUnSupported is asked by package watchlist of client-go.
func (pagedStorage) IsWatchListSemanticsUnSupported() bool { return true }

// behindCache puts a Cacher, made from c, and its delegator in front of store.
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

// workspaceKeyFunc makes the storage key of an object. The cache sees objects
// without a request, so it takes the workspace from the annotation.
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

// etcdAnswers is how long a read of one key may take. A request would else wait for an etcd that
// is away until its own time is over, and its client not hear what is wrong.
const etcdAnswers = 10 * time.Second

var errNoEtcd = errors.New("etcd is not responding")

// timeoutStorage is a storage whose small reads end, though etcd may be away.
type timeoutStorage struct{ storage.Interface }

// Get implements storage.Interface.
func (a timeoutStorage) Get(ctx context.Context, key string, opts storage.GetOptions, out runtime.Object) error {
	return answered(ctx, func(ctx context.Context) error { return a.Interface.Get(ctx, key, opts, out) })
}

// GetCurrentResourceVersion implements storage.Interface: each consistent list begins with it.
func (a timeoutStorage) GetCurrentResourceVersion(ctx context.Context) (rv uint64, err error) {
	err = answered(ctx, func(ctx context.Context) (err error) {
		rv, err = a.Interface.GetCurrentResourceVersion(ctx)
		return err
	})
	return rv, err
}

func answered(ctx context.Context, read func(context.Context) error) error {
	within, cancel := context.WithTimeout(ctx, etcdAnswers)
	defer cancel()
	err := read(within)
	if err != nil && within.Err() != nil && ctx.Err() == nil {
		return unavailable(errNoEtcd)
	}
	return readOutage(err)
}
