package tenantquota

import (
	"context"
	"errors"
	"path"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry"
)

// Bounded wraps the storage of ManagedDeployments and rejects writes that would exceed a
// TenantQuota.
//
// If a write increases usage, Bounded reads the tenant's quota and sums the usage of the tenant's
// deployments. It then commits the write and rewrites the quota in one transaction. The transaction
// fails if the quota has changed since it was read. If two writes compete for quota, one therefore
// commits and the other is retried. Usage is always computed from the deployments, so there are no
// reservations to clean up.
// A counter could stay wrong after a restore or a write by an older replica, and a lock could expire during the write.
// The cost of the sum is up to 0.1 s for each creation by a tenant with a quota.
type Bounded struct {
	storage.Interface
	quotas storage.Interface
}

var _ registry.Rehearser = (*Bounded)(nil)

// NewBounded returns a Bounded for the given storages of ManagedDeployments and TenantQuotas. The
// storage of the deployments must meet the requirements that [Seen] describes.
func NewBounded(deployments, quotas storage.Interface) *Bounded {
	return &Bounded{deployments, quotas}
}

// Create implements storage.Interface.
func (b *Bounded) Create(ctx context.Context, key string, obj, out runtime.Object, ttl uint64) error {
	return retryOnQuotaChange(ctx, func(ctx context.Context, seen *Seen) error {
		if err := b.admit(ctx, seen, key, deployment(obj), resourceUsages{}); err != nil {
			return err
		}
		return b.Interface.Create(ctx, key, obj, out, ttl)
	})
}

// GuaranteedUpdate implements storage.Interface.
func (b *Bounded) GuaranteedUpdate(ctx context.Context, key string, out runtime.Object, ignoreNotFound bool, pre *storage.Preconditions, tryUpdate storage.UpdateFunc, cached runtime.Object) error {
	return retryOnQuotaChange(ctx, func(ctx context.Context, seen *Seen) error {
		return b.Interface.GuaranteedUpdate(ctx, key, out, ignoreNotFound, pre, func(old runtime.Object, res storage.ResponseMeta) (runtime.Object, *uint64, error) {
			was := usageOf(deployment(old))
			obj, ttl, err := tryUpdate(old, res)
			if err == nil {
				err = b.admit(ctx, seen, key, deployment(obj), was)
			}
			return obj, ttl, err
		}, cached)
	})
}

// Rehearse implements registry.Rehearser.
func (b *Bounded) Rehearse(ctx context.Context, key string, obj, old runtime.Object) error {
	was := resourceUsages{}
	if old != nil {
		was = usageOf(deployment(old))
	}
	if err := b.admit(ctx, &Seen{}, key, deployment(obj), was); err != nil {
		return err
	}
	if inner, ok := b.Interface.(registry.Rehearser); ok {
		return inner.Rehearse(ctx, key, obj, old)
	}
	return nil
}

// retryOnQuotaChange repeats a write for as long as it fails because the quota changed
// concurrently.
func retryOnQuotaChange(ctx context.Context, write func(context.Context, *Seen) error) error {
	for {
		ctx, seen := withSeen(ctx)
		if err := write(ctx, seen); !errors.Is(err, ErrMoved) {
			return err
		}
	}
}

// admit rejects a write of a deployment if the added usage exceeds the remaining quota. It stores
// the quota's key and revision in the given Seen. The argument "was" is the deployment's usage
// before the write.
func (b *Bounded) admit(ctx context.Context, seen *Seen, key string, d *v1alpha1.ManagedDeployment, was resourceUsages) error {
	*seen = Seen{}
	now := usageOf(d)
	if !slices.ContainsFunc(resources, func(name string) bool { return now.grows(was, name) }) {
		return nil
	}
	q, at := &v1alpha1.TenantQuota{}, quotaKey(key, d)
	if err := b.quotas.Get(ctx, at, storage.GetOptions{IgnoreNotFound: true}, q); err != nil {
		return err
	}
	revision, err := b.Versioner().ObjectResourceVersion(q)
	if err != nil {
		return err
	}
	*seen = Seen{Key: at, Revision: int64(revision)}
	if revision == 0 {
		return nil
	}
	others, err := b.count(ctx, path.Dir(key), q.Name, d.Name, "")
	if err != nil {
		return err
	}
	return checkQuota(d, q, now, was, others)
}

// quotaKey returns the storage key of the quota for the deployment that is stored at key.
func quotaKey(key string, d *v1alpha1.ManagedDeployment) string {
	return "/tenantquotas/" + path.Base(path.Dir(key)) + "/" + d.Spec.Tenant
}

// count sums the usage of the tenant's deployments under the given key prefix. It skips the
// deployment whose name is in the argument "except".
//
// The argument "version" is the resourceVersion for listing the deployments. If it is empty, the
// list is consistent, so the list is at least as new as a quota that was read earlier. If it is
// "0", the list comes from the cache.
func (b *Bounded) count(ctx context.Context, root, tenant, except, version string) (resourceUsages, error) {
	var list v1alpha1.ManagedDeploymentList
	if err := b.GetList(ctx, root, storage.ListOptions{ResourceVersion: version, Recursive: true, Predicate: storage.Everything}, &list); err != nil {
		return nil, err
	}
	sum := resourceUsages{}
	for i := range list.Items {
		if d := &list.Items[i]; d.Spec.Tenant == tenant && d.Name != except {
			sum.addDeployment(d)
		}
	}
	return sum, nil
}

func deployment(o runtime.Object) *v1alpha1.ManagedDeployment { return o.(*v1alpha1.ManagedDeployment) }
