package etcdstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/storage/lease"
)

// Leases implements manageddeployment.Leases. It represents each lease as an etcd key that is attached to one of
// etcd's own leases. Expiry therefore depends only on etcd's clock, and is the same for all
// replicas.
type Leases struct{ Keys }

// leaseValue is the value of a lease's key.
type leaseValue struct {
	Holder string `json:"holder"`
	// Token is 0 until the lease is confirmed.
	Token int64 `json:"token,omitempty"`
}

func (l Leases) key(object string) string { return l.Prefix + "/leases" + object }

// Take acquires a lease. If another lease exists, it returns lease.ErrHeld with that lease's holder.
func (l Leases) Take(ctx context.Context, object, holder string, seconds int64) (*PendingLease, error) {
	granted, err := l.Etcd.Grant(ctx, seconds)
	if err != nil {
		return nil, fmt.Errorf("lease: %w", err)
	}
	t := &PendingLease{Leases: l, key: l.key(object), id: granted.ID, holder: holder}
	value, err := json.Marshal(leaseValue{Holder: holder})
	if err != nil {
		return nil, err
	}
	r, err := l.Etcd.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(t.key), "=", 0)).
		Then(clientv3.OpPut(t.key, string(value), clientv3.WithLease(t.id))).
		Else(clientv3.OpGet(t.key)).Commit()
	if err == nil && r.Succeeded {
		t.created = r.Header.Revision
		return t, nil
	}
	t.Drop(context.WithoutCancel(ctx))
	if err != nil {
		return nil, fmt.Errorf("lease: %w", err)
	}
	var is leaseValue
	if kvs := r.Responses[0].GetResponseRange().Kvs; len(kvs) > 0 {
		_ = json.Unmarshal(kvs[0].Value, &is) // The holder is used only in the error message.
	}
	return nil, fmt.Errorf("%w: %q", lease.ErrHeld, is.Holder)
}

// PendingLease implements manageddeployment.Lease.
type PendingLease struct {
	Leases
	key, holder string
	id          clientv3.LeaseID
	created     int64
}

// Confirm implements manageddeployment.Lease.
func (t *PendingLease) Confirm(ctx context.Context, token int64) error {
	value, err := json.Marshal(leaseValue{t.holder, token})
	if err != nil {
		return err
	}
	r, err := t.Etcd.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(t.key), "=", t.created)).
		Then(clientv3.OpPut(t.key, string(value), clientv3.WithLease(t.id))).Commit()
	switch {
	case errors.Is(err, rpctypes.ErrLeaseNotFound):
		return lease.ErrFenced
	case err != nil:
		return fmt.Errorf("lease: %w", err)
	case !r.Succeeded:
		return lease.ErrFenced
	}
	return nil
}

// Drop implements manageddeployment.Lease.
func (t *PendingLease) Drop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lockTTL*time.Second)
	defer cancel()
	if _, err := t.Etcd.Revoke(ctx, t.id); err != nil {
		klog.FromContext(ctx).V(2).Info("Failed to release a lease; it will expire", "key", t.key, "err", err)
	}
}

// Renew implements manageddeployment.Leases.
func (l Leases) Renew(ctx context.Context, object string, token int64) error {
	id, err := l.find(ctx, object, token)
	if err != nil {
		return err
	}
	return leaseError(l.Etcd.KeepAliveOnce(ctx, id))
}

// Release implements manageddeployment.Leases.
func (l Leases) Release(ctx context.Context, object string, token int64) error {
	id, err := l.find(ctx, object, token)
	if err != nil {
		return err
	}
	return leaseError(l.Etcd.Revoke(ctx, id))
}

// find returns the ID of the token's etcd lease. Each token has its own etcd lease. The caller can
// therefore renew or revoke this ID later without affecting another token.
func (l Leases) find(ctx context.Context, object string, token int64) (clientv3.LeaseID, error) {
	r, err := l.Etcd.Get(ctx, l.key(object))
	if err != nil {
		return 0, fmt.Errorf("lease: %w", err)
	}
	if len(r.Kvs) == 0 {
		return 0, lease.ErrFenced
	}
	var is leaseValue
	if err := json.Unmarshal(r.Kvs[0].Value, &is); err != nil {
		return 0, fmt.Errorf("lease: %w", err)
	}
	if is.Token != token {
		return 0, lease.ErrFenced
	}
	return clientv3.LeaseID(r.Kvs[0].Lease), nil
}

// leaseError converts the error of an etcd lease call.
func leaseError[T any](_ T, err error) error {
	switch {
	case errors.Is(err, rpctypes.ErrLeaseNotFound):
		return lease.ErrFenced
	case err != nil:
		return fmt.Errorf("lease: %w", err)
	}
	return nil
}
