package backup

import (
	"context"
	"errors"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// pollInterval is the delay of a task that waits for another contract. An event usually ends the wait
// earlier.
const pollInterval = 10 * time.Second

// Reconciler runs the tasks of ComputeContracts. It may reconcile different keys concurrently.
type Reconciler struct {
	*Environment
	running   running
	downloads repository.Cache
	memories  sync.Map // Key → *memory, which only the key's reconcile uses
	suspected sync.Map // Key → true, until the contract has learned that its repository is damaged
	findings  sync.Map // Key → error, until the contract has learned of the damage that a query has found
	outdated  sync.Map // Key → time.Time, until the contract has learned that its newest backup is outdated
}

// NewReconciler returns a Reconciler that uses env.
func NewReconciler(env *Environment) *Reconciler { return &Reconciler{Environment: env} }

// Changed cancels a contract's running task if the change makes the task obsolete. The last argument
// is nil if the contract was deleted. The caller then enqueues the contract.
func (r *Reconciler) Changed(k Key, was, is *v1alpha1.ComputeContract) {
	if is == nil || was != nil && instructionOf(was) != instructionOf(is) {
		r.running.interrupt(k, is)
	}
}

// Outdated schedules a backup, because a guest has received a new Secret or its manifest has changed. If the process
// ends first, the next scheduled backup contains the change.
func (r *Reconciler) Outdated(k Key) {
	r.outdated.Store(k, r.Clock.Now())
	if r.Enqueue != nil {
		r.Enqueue(k)
	}
}

// Reconcile runs the contract's next task, which can take hours. It returns the time of the next
// reconcile, and zero means no requeue. It reports a failed task in the status, and returns only the
// errors of reading the contract and of writing its status.
func (r *Reconciler) Reconcile(ctx context.Context, k Key) (time.Time, error) {
	work, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.running.begin(k, cancel) // A change after the following read must find the run.
	defer func() {
		for _, waiting := range r.running.end(k) {
			if r.Enqueue != nil {
				r.Enqueue(waiting)
			}
		}
	}()
	stored, err := r.API.Contract(ctx, k)
	if framework.IsGone(err) || err == nil && !compute.DeclaresData(stored) && stored.Status.Data == nil {
		r.memories.Delete(k)
		r.suspected.Delete(k)
		r.findings.Delete(k)
		r.outdated.Delete(k)
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	r.running.follow(k, instructionOf(stored))
	p := &pass{Reconciler: r, key: k, stored: stored, c: stored.DeepCopy(), memory: r.recall(k, stored)}
	defer p.logout()

	p.refuseRequests()
	if compute.FinalBackupOutdated(p.c) && !compute.Ended(p.c) {
		p.withdrawFinalBackup()
	}
	p.reportFinding()
	var wait time.Duration
	if p.task, wait = decide(p.c, p.memory, r.Clock.Now()); p.task != taskNone && wait == 0 {
		err = p.run(work)
		if err != nil && work.Err() != nil {
			err = errInterrupted
		}
		if ctx.Err() != nil {
			return time.Time{}, ctx.Err()
		}
		p.conclude(ctx, err)
	}
	if p.c.Status.Data != nil {
		p.c.Status.Data.Progress = nil
	}
	p.reportAge()
	p.reportUnreadable()
	if err := p.save(ctx); err != nil {
		p.memory.inspected = false
		return time.Time{}, framework.IgnoreGone(err)
	}
	p.memory.inputs, p.memory.status = inputsOf(p.c), compute.Data(p.stored) // A claim changes the inputs.
	return p.requeueAt(err), nil
}

// recall returns the memory of a contract, without the parts that the contract's changes have outdated.
func (r *Reconciler) recall(k Key, c *v1alpha1.ComputeContract) *memory {
	found, _ := r.memories.Load(k)
	m, _ := found.(*memory)
	if m == nil || m.inputs.uid != c.UID {
		m = &memory{maintenanceOwed: maintenanceFailure(c) != nil}
		if known := compute.DataFailure(c.Status.Conditions, v1alpha1.ConditionBackedUp); known != nil && known.Reason == v1alpha1.ReasonRepositoryDamaged {
			m.damage, m.maintenanceOwed, m.repairOwed, m.unmarked = known.Message, true, true, true
		}
		r.memories.Store(k, m)
	}
	if _, suspected := r.suspected.LoadAndDelete(k); suspected && m.damage == "" {
		m.maintenanceOwed, m.maintainedAt = true, time.Time{}
	}
	if at, outdated := r.outdated.LoadAndDelete(k); outdated {
		m.outdatedAt = at.(time.Time)
	}
	in, status := inputsOf(c), compute.Data(c)
	status.Progress, m.status.Progress = nil, nil
	if in.data != m.inputs.data || in.isPaused != m.inputs.isPaused {
		m.maintainedAt = time.Time{}
	}
	if in.stopping != m.inputs.stopping || in.releasing != m.inputs.releasing {
		m.progressAt = time.Time{}
	}
	if in != m.inputs {
		m.failures, m.failedAt = 0, time.Time{}
	}
	if in != m.inputs || !equality.Semantic.DeepEqual(status, m.status) {
		m.inspected, m.fenceCheckedAt = false, time.Time{}
	}
	m.inputs = in
	return m
}

// A pass is one reconcile of a contract.
type pass struct {
	*Reconciler
	key Key
	// stored is the contract as the server last returned it. The field c has the spec that the pass
	// began with, and the status that the pass wants to store.
	stored, c *v1alpha1.ComputeContract
	memory    *memory
	task      task
	began     time.Time

	// guest is nil until the first call of login.
	guest Guest
	// The call of open sets these fields. The repository is nil if it does not exist.
	repo      *repository.Repository
	snapshots repository.Snapshots
	// preload waits for the reads that run during the login of a backup.
	preload sync.WaitGroup
	// unread is set if the last snapshot of the pass may lack the manifest or the Secret that belong to its data.
	unread error
}

// data returns the status.data that the pass wants to store.
func (p *pass) data() *v1alpha1.GuestDataStatus {
	if p.c.Status.Data == nil {
		p.c.Status.Data = &v1alpha1.GuestDataStatus{}
	}
	return p.c.Status.Data
}

func (p *pass) run(ctx context.Context) error {
	p.began = p.Clock.Now()
	if p.task == taskScheduledBackup || p.task == taskMaintain {
		if err := p.running.admit(p.key, p.began); err != nil {
			return err
		}
	}
	switch p.task {
	case taskForget:
		return p.forget(ctx)
	case taskCheckStorage:
		return p.checkStorage(ctx)
	case taskRestore:
		return p.restore(ctx)
	case taskInspect:
		return p.inspect(ctx)
	case taskScheduledBackup, taskRequestedBackup:
		return p.backUp(ctx)
	case taskBackupBeforeStop:
		return p.backUpBeforeStop(ctx)
	case taskContinueStopped:
		return p.continueStopped(ctx)
	case taskComparePorts:
		p.comparePorts(ctx)
	case taskReadBack:
		return p.readBack(ctx)
	case taskMaintain:
		return p.maintain(ctx)
	case taskFence:
		return p.fence(ctx)
	case taskFinish:
		return p.finish(ctx)
	}
	return nil
}

// conclude records the outcome of the task.
func (p *pass) conclude(ctx context.Context, err error) {
	p.scheduleMaintenance(err)
	if !isFailure(err) {
		if err == nil && p.task != taskMaintain && p.task != taskComparePorts {
			// The storage check says nothing about the guest, which may have been accepted since.
			p.memory.inspected, p.memory.failures, p.memory.failedAt = p.task != taskCheckStorage, 0, time.Time{}
		}
		return
	}
	klog.FromContext(ctx).V(1).Info("Backup task failed", "err", printable.Message(err.Error()))
	p.shareDamage(err)
	if p.task != taskMaintain {
		p.memory.failures++
		p.memory.failedAt, p.memory.delay = p.Clock.Now(), backoff(p.task, err, p.memory.failures, p.c.Spec.Data.Every())
	}
	p.reportFailure(err)
}

// isFailure reports whether a task has failed, as opposed to waiting or being interrupted.
func isFailure(err error) bool {
	return err != nil && !errors.Is(err, errInterrupted) && !errors.Is(err, errWaiting)
}

// requeueAt returns the time of the next reconcile. The argument is the error of the task.
func (p *pass) requeueAt(err error) time.Time {
	now := p.Clock.Now()
	switch {
	case errors.Is(err, errInterrupted):
		return now
	case errors.Is(err, errRestarting):
		return now.Add(restartInterval)
	case errors.Is(err, errWaiting):
		return now.Add(pollInterval)
	}
	var at time.Time
	if next, wait := decide(p.c, p.memory, now); next != taskNone {
		at = now.Add(wait)
	} else if compute.DeclaresData(p.c) && compute.HasGuest(p.c) && stoppedByOwner(p.c) {
		if wait := untilBackup(p.c, p.memory, now); wait > 0 {
			at = now.Add(wait)
		}
	}
	if late := overdueAt(p.c, now); late.After(now) && (at.IsZero() || late.Before(at)) {
		at = late
	}
	return at
}

// lock takes the repository's lock in this process until the pass ends.
func (p *pass) lock() error { return p.running.lock(p.key, p.c.Spec.Backup.Repository) }

// login returns the session with the guest. A pass logs in only once, unless it logs out.
func (p *pass) login(ctx context.Context) (Guest, error) {
	// The conditions can be outdated, and a release has no later opportunity to try.
	if err := offline(p.c); err != nil && p.task != taskFinish {
		return nil, err
	}
	if p.guest == nil {
		guest, err := p.Guests.Open(ctx, p.c)
		if err != nil {
			return nil, p.awaitRestart(err)
		}
		p.guest = guest
	}
	if err := p.learnArchitecture(ctx); err != nil {
		return nil, err
	}
	return p.guest, nil
}

// logout ends the session. A session is unusable after a failed call.
func (p *pass) logout() {
	if p.guest != nil {
		_ = p.guest.Close() // every call has completed
		p.guest = nil
	}
}

// others returns the other contracts that use the repository and have not ended.
func (p *pass) others() (found []*v1alpha1.ComputeContract) {
	for _, other := range p.API.Sharing(p.key.Workspace, p.c.Spec.Backup.Repository) {
		if other.Name != p.c.Name && !compute.Ended(other) {
			found = append(found, other)
		}
	}
	return found
}
