package hosting

import (
	"errors"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// minBackoff and maxBackoff limit the delay before a failed provider call is retried. refusalBackoff
	// applies when the provider has refused the call.
	minBackoff     = 100 * time.Millisecond
	maxBackoff     = 30 * time.Second
	refusalBackoff = 5 * time.Minute
	// maxPendingBackoff applies while the provider works in the background.
	maxPendingBackoff = 3 * time.Second
)

// retryTracker tracks failed provider calls. It is not persisted, so a restart costs one extra attempt.
type retryTracker struct {
	mu     sync.Mutex
	states map[Key]retryState
}

// retryState holds the retry state for one generation of a deployment, or for the deployment's
// deletion.
type retryState struct {
	uid        types.UID
	generation int64
	deleting   bool
	since      time.Time

	// err is the provider's last error. The until field is the earliest time at which the call is
	// retried.
	err   error
	pause time.Duration
	until time.Time
}

func newRetryTracker() *retryTracker { return &retryTracker{states: map[Key]retryState{}} }

// of returns the retry state for a deployment. The caller must hold the lock.
func (m *retryTracker) of(k Key, d *v1alpha1.ManagedDeployment) retryState {
	f := m.states[k]
	if f.uid == d.UID && f.generation == d.Generation && f.deleting == (d.DeletionTimestamp != nil) {
		return f
	}
	return retryState{uid: d.UID, generation: d.Generation, deleting: d.DeletionTimestamp != nil}
}

// since returns the time at which the controller first saw the deployment's current
// generation. If the deployment is being deleted, it returns the time at which the controller first
// saw the deletion.
func (m *retryTracker) since(k Key, d *v1alpha1.ManagedDeployment, now time.Time) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.of(k, d)
	if f.since.IsZero() {
		f.since = now
		m.states[k] = f
	}
	return f.since
}

// failed returns the last error that applies to d, and the earliest time for a retry.
func (m *retryTracker) failed(k Key, d *v1alpha1.ManagedDeployment) (error, time.Time) { //nolint:revive,staticcheck // the error is a stored value
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.of(k, d)
	return f.err, f.until
}

// record stores the result of a provider call and updates the backoff.
func (m *retryTracker) record(k Key, d *v1alpha1.ManagedDeployment, err error, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.of(k, d)
	if f.err = err; err == nil {
		f.pause, f.until = 0, time.Time{}
		m.states[k] = f
		return
	}
	f.pause = min(max(2*f.pause, minBackoff), maxBackoff)
	if _, refused := provider.CodeOf(err); refused {
		f.pause = refusalBackoff
	}
	if isPending(err) {
		f.pause = min(f.pause, maxPendingBackoff)
	}
	f.until = now.Add(f.pause)
	m.states[k] = f
}

func isPending(err error) bool {
	var pending *provider.PendingError
	return errors.As(err, &pending)
}

func (m *retryTracker) forget(k Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.states, k)
}
