package repostore

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher/delegator"

	"socialweb.computer/infra-apiserver/internal/storage/explicit"
)

// oldEtcdStorage bypasses the cache for a list at a given revision, if etcd cannot report the progress
// of a watch on request (before 3.4.31 and 3.5.13). The cache of an idle resource would not reach that
// revision.
type oldEtcdStorage struct {
	explicit.Interface
	uncached storage.Interface
}

// GetList implements storage.Interface.
func (s oldEtcdStorage) GetList(ctx context.Context, key string, opts storage.ListOptions, list runtime.Object) error {
	namesRevision := opts.ResourceVersion != "" && opts.ResourceVersion != "0"
	if namesRevision && !delegator.ConsistentReadSupported() {
		return s.uncached.GetList(ctx, key, opts, list)
	}
	return s.Interface.GetList(ctx, key, opts, list)
}
