package repostore

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/explicit"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// timeoutStorage turns an outage of the store into a prompt error. The upstream store would wait until
// the request times out, or return the etcd client's errors, which the API reports as 500. A read
// returns 503 instead, and a write with an unknown outcome returns 504.
type timeoutStorage struct {
	explicit.Interface
	watchdog *objectdb.Watchdog
}

// Get implements storage.Interface.
func (a timeoutStorage) Get(ctx context.Context, key string, opts storage.GetOptions, out runtime.Object) error {
	return readOutage(a.watchdog.Read(ctx, func(ctx context.Context) error { return a.Interface.Get(ctx, key, opts, out) }))
}

// GetCurrentResourceVersion implements storage.Interface. It is the first call of every consistent
// list.
func (a timeoutStorage) GetCurrentResourceVersion(ctx context.Context) (rv uint64, err error) {
	err = a.watchdog.Read(ctx, func(ctx context.Context) (err error) {
		rv, err = a.Interface.GetCurrentResourceVersion(ctx)
		return err
	})
	return rv, readOutage(err)
}

// GetList implements storage.Interface. A large list may take long, so it has no timeout. For a
// client's request, a small read first shows whether the store responds.
func (a timeoutStorage) GetList(ctx context.Context, key string, opts storage.ListOptions, out runtime.Object) error {
	if _, request := workspaces.From(ctx); request {
		if _, err := a.GetCurrentResourceVersion(ctx); err != nil {
			return err
		}
	}
	return readOutage(a.Interface.GetList(ctx, key, opts, out))
}

// Create implements storage.Interface.
func (a timeoutStorage) Create(ctx context.Context, key string, obj, out runtime.Object, ttl uint64) error {
	return writeOutage(ctx, obj, a.Interface.Create(ctx, key, obj, out, ttl))
}

// GuaranteedUpdate implements storage.Interface.
func (a timeoutStorage) GuaranteedUpdate(ctx context.Context, key string, out runtime.Object, ignoreNotFound bool,
	preconditions *storage.Preconditions, update storage.UpdateFunc, cached runtime.Object,
) error {
	return writeOutage(ctx, nil, a.Interface.GuaranteedUpdate(ctx, key, out, ignoreNotFound, preconditions, update, cached))
}

// Delete implements storage.Interface.
func (a timeoutStorage) Delete(ctx context.Context, key string, out runtime.Object, preconditions *storage.Preconditions,
	validate storage.ValidateObjectFunc, cached runtime.Object, opts storage.DeleteOptions,
) error {
	return writeOutage(ctx, nil, a.Interface.Delete(ctx, key, out, preconditions, validate, cached, opts))
}

func isOutage(err error) bool {
	return err != nil && maybeCommitted(err) && !errors.As(err, new(apierrors.APIStatus))
}

func isStoreOutage(err error) bool {
	_, ok := errors.AsType[*objectdb.OutageError](err)
	return ok
}

func readOutage(err error) error {
	if isOutage(err) || isStoreOutage(err) {
		return unavailable(err)
	}
	return err
}

func writeOutage(ctx context.Context, created runtime.Object, err error) error {
	if isOutage(err) {
		return stripRetryAfter(ctx, created, ToAPIError(unanswered(err), noResource, ""))
	}
	return err
}
