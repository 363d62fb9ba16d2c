package check

import (
	"context"
	"reflect"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The delay between two writes that change only the message of Healthy doubles within these limits.
const minMessageDelay, maxMessageDelay = time.Second, time.Hour

// Environment gives a Reconciler access to the API server.
type Environment interface {
	// Contract reads from a cache. It returns nil if the contract does not exist.
	Contract(k key) *v1alpha1.ComputeContract
	UpdateStatus(ctx context.Context, c *v1alpha1.ComputeContract) error
}

// Monitor runs the checks of one guest, and watches the ports of its routes.
type Monitor interface {
	// Results returns one result for each check, and one for each port.
	Results() (checks, ports []Result)
	Stop()
}

// Monitors starts a Monitor, which enqueues the contract whenever a result changes. The argument startingSince
// is zero if the guest has passed its checks before.
type Monitors func(ctx context.Context, c *v1alpha1.ComputeContract, startingSince time.Time) Monitor

// Reconciler stores the results of checks. It may reconcile different keys concurrently.
type Reconciler struct {
	Environment
	// Updated, if set, is called after an update of a Compose project has ended.
	Updated  func(*v1alpha1.ComputeContract)
	monitors Monitors
	clock    clock.PassiveClock
	memories sync.Map // key → *memory, which only the key's reconcile uses
	reports  sync.Map // key → *receivedReport
}

// NewReconciler returns a Reconciler.
func NewReconciler(env Environment, monitors Monitors, clk clock.PassiveClock) *Reconciler {
	return &Reconciler{Environment: env, monitors: monitors, clock: clk}
}

// memory is what the controller knows about a guest in addition to its status.
type memory struct {
	// monitor is nil while no checks may run.
	monitor Monitor
	plan    *plan
	// requested is true if annotation.CheckNow has started the monitor.
	requested bool
	// interrupted is true from a stop or a fence until the status shows that the checks have started over.
	interrupted  bool
	writtenAt    time.Time
	messageDelay time.Duration
	// reported is true once a Compose project has sent a report, and updatedAt is the end of its last update.
	reported  bool
	updatedAt time.Time
}

func (m *memory) stopMonitor() {
	if m.monitor != nil {
		m.monitor.Stop()
		m.monitor = nil
	}
}

// stop stops all monitors. No reconcile may be running.
func (r *Reconciler) stop() {
	var stopping sync.WaitGroup
	for _, m := range r.memories.Range {
		stopping.Go(m.(*memory).stopMonitor)
	}
	stopping.Wait()
}

// Reconcile starts or stops the contract's monitor, and returns the time of the next reconcile, or zero.
func (r *Reconciler) Reconcile(ctx context.Context, k key) (time.Time, error) {
	found, _ := r.memories.LoadOrStore(k, &memory{})
	m, c := found.(*memory), r.Contract(k)
	if written, err := r.storeReport(ctx, k, c); written || err != nil {
		return time.Time{}, err // The write causes another reconcile.
	}
	if c == nil || !relevant(c) || !keepsGuest(c) {
		m.stopMonitor()
		r.memories.Delete(k)
		return time.Time{}, nil
	}
	p := planFor(c)
	if m.monitor != nil && !reflect.DeepEqual(m.plan, p) {
		m.stopMonitor()
	}
	next := c.DeepCopy()
	resumes := m.interrupted && p != nil
	startsOver := resumes || c.Status.ChecksDigest != compute.ChecksDigest(&c.Spec)
	if startsOver || compute.Reason(c, v1alpha1.ConditionHealthy) == "" {
		startOver(next)
	}
	if p == nil {
		m.interrupted = true
		reportInterruption(next)
		return time.Time{}, r.save(ctx, c, next)
	}
	if m.monitor == nil {
		m.requested = !startsOver && m.plan != nil && m.plan.request != p.request
		m.monitor, m.plan = r.monitors(context.WithoutCancel(ctx), c, startingSince(next)), p
	}
	return r.report(ctx, m, c, next)
}

func keepsGuest(c *v1alpha1.ComputeContract) bool {
	return compute.Held(c) && compute.HasGuest(c) && !compute.Departing(c)
}

// startingSince returns when the checks started over, or the zero time if they have passed since.
func startingSince(c *v1alpha1.ComputeContract) time.Time {
	if pending := compute.Condition(c, v1alpha1.ConditionHealthy, metav1.ConditionUnknown); pending != nil {
		return pending.LastTransitionTime.Time
	}
	return time.Time{}
}

// report adds the monitor's results to next, and stores it. It postpones a change of only the message,
// so that a guest cannot cause a write with each answer.
func (r *Reconciler) report(ctx context.Context, m *memory, stored, next *v1alpha1.ComputeContract) (requeueAt time.Time, err error) {
	checks, ports := m.monitor.Results()
	reportChecks(next, checks, m.requested)
	r.reportProject(m, next, checks)
	if !mayBeBooting(next, checks, m.requested) || allPass(ports) {
		reportPorts(next, m.plan.ports, ports)
	}
	was := meta.FindStatusCondition(stored.Status.Conditions, v1alpha1.ConditionHealthy)
	is := meta.FindStatusCondition(next.Status.Conditions, v1alpha1.ConditionHealthy)
	writtenAt, delay := m.writtenAt, m.messageDelay
	switch due := writtenAt.Add(delay); {
	case was == nil || is == nil:
		delay = 0
	case was.Status != is.Status || !was.LastTransitionTime.Equal(&is.LastTransitionTime):
		delay = 0
	case was.Message == is.Message:
	case r.clock.Now().Before(due):
		*is, requeueAt = *was, due
	default:
		writtenAt, delay = r.clock.Now(), min(max(2*delay, minMessageDelay), maxMessageDelay)
	}
	if err := r.save(ctx, stored, next); err != nil {
		return time.Time{}, err
	}
	m.interrupted, m.writtenAt, m.messageDelay = false, writtenAt, delay
	return requeueAt, nil
}

func (r *Reconciler) save(ctx context.Context, stored, next *v1alpha1.ComputeContract) error {
	if equality.Semantic.DeepEqual(stored.Status, next.Status) {
		return nil
	}
	return framework.IgnoreGone(r.UpdateStatus(ctx, next))
}
