package etcdstore

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
)

const (
	// revisionInterval is short, because new writes soon hide the loss of a young store.
	revisionInterval = time.Second
	revisionTimeout  = 10 * time.Second
)

// RevisionMonitor notices that etcd has lost acknowledged writes, for example because it has returned with an empty
// volume. Watches then wait in silence for their next revision, so every cache keeps the lost objects.
type RevisionMonitor struct {
	Keys
	highest int64
	loss    atomic.Pointer[error]
}

// Run reads etcd's revision until it decreases, or until ctx is canceled.
func (m *RevisionMonitor) Run(ctx context.Context) {
	_ = wait.PollUntilContextCancel(ctx, revisionInterval, true, func(ctx context.Context) (bool, error) {
		m.observe(ctx)
		return m.Err() != nil, nil
	})
}

// Err returns an error from the first decrease on. An outage is no error.
func (m *RevisionMonitor) Err() error {
	if loss := m.loss.Load(); loss != nil {
		return *loss
	}
	return nil
}

// observe makes a linearizable read. Calls must not overlap, because concurrent reads can return in any order.
func (m *RevisionMonitor) observe(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, revisionTimeout)
	defer cancel()
	response, err := m.Etcd.Get(ctx, m.Prefix+"/health")
	if err != nil {
		return
	}
	revision := response.Header.Revision
	if revision >= m.highest {
		m.highest = revision
		return
	}
	loss := fmt.Errorf("etcd has gone back from revision %d to %d, so it was emptied or restored: restart the API server, and then the controllers", m.highest, revision)
	m.loss.Store(&loss)
	klog.FromContext(ctx).Error(loss, "The caches no longer match the store")
}
