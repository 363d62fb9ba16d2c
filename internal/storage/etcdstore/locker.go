package etcdstore

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/client/v3/concurrency"
	"k8s.io/klog/v2"
)

// lockTTL is the time in seconds after which the lock of a crashed process expires.
const lockTTL = 10

// Locker provides locks that are shared by all replicas.
type Locker struct{ Keys }

// Lock implements atprotorepo.Locker.
func (l Locker) Lock(ctx context.Context, name string) (func(), error) {
	// The request's context may be canceled before the lock is released, and that must not prevent
	// the session from closing.
	sessionCtx := context.WithoutCancel(ctx)
	session, err := concurrency.NewSession(l.Etcd, concurrency.WithTTL(lockTTL), concurrency.WithContext(sessionCtx))
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	// Closing the session deletes its keys, which releases the lock.
	unlock := func() {
		if err := session.Close(); err != nil {
			klog.FromContext(ctx).V(2).Info("Failed to release a lock; it will expire", "lock", name, "err", err)
		}
	}
	if err := concurrency.NewMutex(session, l.Prefix+"/locks/"+name).Lock(ctx); err != nil {
		unlock()
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return unlock, nil
}
