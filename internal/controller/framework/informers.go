package framework

import (
	"context"
	"errors"
	"io"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	hosting "socialweb.computer/infra-apiserver/pkg/generated/hosting/informers/externalversions"
	"socialweb.computer/infra-apiserver/pkg/generated/informers/externalversions"
)

// logWatchError logs a failed list or watch, except during shutdown. The reflector retries it.
func logWatchError(ctx context.Context, _ *cache.Reflector, err error) {
	if ctx.Err() == nil && !errors.Is(err, io.EOF) {
		klog.FromContext(ctx).Info("Watch failed, retrying", "err", err)
	}
}

// InformerOptions returns the options for the controllers' informers. These informers remove
// managedFields from each object. Their list requests always use the server's cache, even after a
// watch has expired.
func InformerOptions() []externalversions.SharedInformerOption {
	return []externalversions.SharedInformerOption{
		externalversions.WithTweakListOptions(fromCache), externalversions.WithTransform(withoutManagedFields),
	}
}

// HostingInformerOptions is like InformerOptions, for the group hosting.socialweb.computer.
func HostingInformerOptions() []hosting.SharedInformerOption {
	return []hosting.SharedInformerOption{hosting.WithTweakListOptions(fromCache), hosting.WithTransform(withoutManagedFields)}
}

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
