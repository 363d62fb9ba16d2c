// Package explicit makes the build fail if an upgrade of k8s.io/apiserver adds a method to storage.Interface.
package explicit

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"
)

// Interface lists the methods of storage.Interface. A store that overrides some methods embeds it instead of
// storage.Interface, through which a new method would reach etcd directly, and bypass the PDS or a quota.
//
// Before you add a method here, decide for each store whether it must implement that method. That includes
// tenantquota.Bounded, whose exported field has the upstream type.
type Interface interface {
	Versioner() storage.Versioner
	Create(ctx context.Context, key string, obj, out runtime.Object, ttl uint64) error
	Delete(ctx context.Context, key string, out runtime.Object, preconditions *storage.Preconditions,
		validate storage.ValidateObjectFunc, cached runtime.Object, opts storage.DeleteOptions) error
	Watch(ctx context.Context, key string, opts storage.ListOptions) (watch.Interface, error)
	Get(ctx context.Context, key string, opts storage.GetOptions, out runtime.Object) error
	GetList(ctx context.Context, key string, opts storage.ListOptions, list runtime.Object) error
	GuaranteedUpdate(ctx context.Context, key string, out runtime.Object, ignoreNotFound bool,
		preconditions *storage.Preconditions, tryUpdate storage.UpdateFunc, cached runtime.Object) error
	Stats(ctx context.Context) (storage.Stats, error)
	ReadinessCheck() error
	RequestWatchProgress(ctx context.Context) error
	GetCurrentResourceVersion(ctx context.Context) (uint64, error)
	EnableResourceSizeEstimation(storage.KeysFunc) error
	CompactRevision() int64
}

var _ storage.Interface = Interface(nil)
