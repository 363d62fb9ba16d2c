package repostore

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"
)

// The upstream store returns the etcd client's errors unchanged, and the API would report those
// errors as 500. The methods below return 503 instead if a read fails. They return 504 if the
// outcome of a write is unknown.

// GetList implements storage.Interface.
func (a timeoutStorage) GetList(ctx context.Context, key string, opts storage.ListOptions, out runtime.Object) error {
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

func readOutage(err error) error {
	if isOutage(err) {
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
