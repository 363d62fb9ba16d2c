package registry_test

import (
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
	"k8s.io/client-go/tools/cache"
)

// stubStorage reports that it is ready. The tests call none of its other methods.
type stubStorage struct{ storage.Interface }

func (stubStorage) ReadinessCheck() error { return nil }

func noStorage(*storagebackend.ConfigForResource, string, func(runtime.Object) (string, error), func() runtime.Object, func() runtime.Object,
	storage.AttrFunc, storage.IndexerFuncs, *cache.Indexers) (storage.Interface, factory.DestroyFunc, error) {
	return stubStorage{}, func() {}, nil
}

func equalObjects(a, b runtime.Object) bool { return apiequality.Semantic.DeepEqual(a, b) }
