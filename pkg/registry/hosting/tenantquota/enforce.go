package tenantquota

import (
	"context"
	"errors"
	"path"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
	"socialweb.computer/infra-apiserver/pkg/registry"
)

// Bounded is the storage of ManagedDeployments, which refuses what would pass a quota.
//
// A write that takes more reads the tenant's quota, counts what its deployments take, and
// then is a transaction with a write of that quota as it was read. So of two that would
// take the same rest one comes first, and the other counts again. Nothing but the
// deployments themselves says what is taken, and so nothing has to be given back.
type Bounded struct {
	storage.Interface
	quotas storage.Interface
}

var _ registry.Rehearser = (*Bounded)(nil)

// NewBounded makes one of both storages. That of the deployments must keep to Seen.
func NewBounded(deployments, quotas storage.Interface) *Bounded {
	return &Bounded{deployments, quotas}
}

// Create implements storage.Interface.
func (b *Bounded) Create(ctx context.Context, key string, obj, out runtime.Object, ttl uint64) error {
	return again(ctx, func(ctx context.Context, seen *Seen) error {
		if err := b.admit(ctx, seen, key, deployment(obj), resourceUsages{}); err != nil {
			return err
		}
		return b.Interface.Create(ctx, key, obj, out, ttl)
	})
}

// GuaranteedUpdate implements storage.Interface.
func (b *Bounded) GuaranteedUpdate(ctx context.Context, key string, out runtime.Object, ignoreNotFound bool, pre *storage.Preconditions, tryUpdate storage.UpdateFunc, cached runtime.Object) error {
	return again(ctx, func(ctx context.Context, seen *Seen) error {
		return b.Interface.GuaranteedUpdate(ctx, key, out, ignoreNotFound, pre, func(old runtime.Object, res storage.ResponseMeta) (runtime.Object, *uint64, error) {
			was := sharesOf(deployment(old))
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
		was = sharesOf(deployment(old))
	}
	if err := b.admit(ctx, &Seen{}, key, deployment(obj), was); err != nil {
		return err
	}
	if inner, ok := b.Interface.(registry.Rehearser); ok {
		return inner.Rehearse(ctx, key, obj, old)
	}
	return nil
}

// again does a write until the quota that it has seen is still as it was.
func again(ctx context.Context, write func(context.Context, *Seen) error) error {
	for {
		ctx, seen := withSeen(ctx)
		if err := write(ctx, seen); !errors.Is(err, ErrMoved) {
			return err
		}
	}
}

// admit refuses a deployment that took was, and now more than its quota leaves. It notes the
// quota.
func (b *Bounded) admit(ctx context.Context, seen *Seen, key string, d *hosting.ManagedDeployment, was resourceUsages) error {
	*seen = Seen{}
	now := sharesOf(d)
	if !slices.ContainsFunc(resources, func(name string) bool { return now.grows(was, name) }) {
		return nil
	}
	q, at := &hosting.TenantQuota{}, quotaKey(key, d)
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
	return refuse(d, q, now, was, others)
}

// quotaKey is where the quota of a deployment is, which has the key.
func quotaKey(key string, d *hosting.ManagedDeployment) string {
	return "/tenantquotas/" + path.Base(path.Dir(key)) + "/" + d.Spec.Tenant
}

// count what the deployments of a tenant below root take, but for one. Without a version it is
// as of now, and so after the quota was read; "0" is as the cache has it.
func (b *Bounded) count(ctx context.Context, root, tenant, but, version string) (resourceUsages, error) {
	var list hosting.ManagedDeploymentList
	if err := b.GetList(ctx, root, storage.ListOptions{ResourceVersion: version, Recursive: true, Predicate: storage.Everything}, &list); err != nil {
		return nil, err
	}
	sum := resourceUsages{}
	for i := range list.Items {
		if d := &list.Items[i]; d.Spec.Tenant == tenant && d.Name != but {
			sum.addDeployment(d)
		}
	}
	return sum, nil
}

func deployment(o runtime.Object) *hosting.ManagedDeployment { return o.(*hosting.ManagedDeployment) }
