package repostore

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// schedPrefix is the etcd prefix of all schedulers.
const schedPrefix = "/test/schedules/"

// schedTerm is the time after which an intent expires in a schedule.
const schedTerm = 15 * time.Second

// schedCheckTimeout is the time after which an update continues without checking its record.
const schedCheckTimeout = 2 * time.Second

// scheduler holds the etcd client and prefix that all schedules of a test share. Each schedule has
// its own workspace.
type scheduler struct {
	t      *testing.T
	prefix string
	etcd   *clientv3.Client
	raw    storage.Interface
	n      int
}

func newScheduler(t *testing.T) *scheduler {
	etcd, prefix := bridged(t), schedPrefix+fmt.Sprint(worlds.Add(1))
	return &scheduler{t: t, prefix: prefix, etcd: etcd, raw: newRawWidgets(t, etcd, prefix)}
}

// schedReplica is a replica under the scheduler.
type schedReplica struct {
	*replica
	sched  *sched
	base   context.Context
	cancel context.CancelFunc
	dead   atomic.Bool
	faults *int
	late   bool // if true, every injected write fault is a delayed write
}

// schedule is one run with two replicas, their clients, an external editor and crashes.
type schedule struct {
	*world
	*sched
	plan     plan
	replicas []*schedReplica
	client   *schedReplica // a placeholder replica for client goroutines, which never crash
	ops      []*schedOp
	running  atomic.Int32 // the number of unfinished clients
	stopping bool
	restarts int
	faults   int
	jumped   time.Duration // the sum of the jumps of time, in which a pending call of the PDS may have timed out
	dropped  bool          // an event was lost
	found    []string      // violations
}

// plan limits the operations and faults that a schedule can contain.
type plan struct {
	writers, edits, readers int
	kinds, editKinds        []string
	crashes, faults, jumps  int
	drops, late             bool // events can be dropped; every fault is a delayed write
	empty                   bool // the schedule starts without an object
	finalizer               bool
	bindings                bool   // objects can be unbound, bound again, and follow records
	collection              int    // if positive, a collection with this limit serves the repository, which is not the default
	prefix                  string // the collection's name prefix
	quota                   int    // the workspace's limit on objects, or 0 for no limit
}

// run executes the schedule that the choices determine. It returns the violated
// invariants and a trace of the steps.
func (e *scheduler) run(p plan, c *choices) (found, trace []string) {
	e.n++
	ws := fmt.Sprintf("s%d", e.n)
	synctest.Test(e.t, func(t *testing.T) {
		w := &world{t: t, prefix: e.prefix, ws: ws, repo: newMemRepo(testDID), clock: &jumpClock{}, etcd: e.etcd, raw: e.raw}
		w.repo.rev = time.Now().UnixMicro() // Revs must follow the bubble's fake time.
		if p.finalizer {
			w.mapper.finalizer = "test/hold"
		}
		if p.collection > 0 {
			w.collection = aCollection("col", p.collection)
			w.collection.NamePrefix = p.prefix
		}
		s := &schedule{world: w, sched: &sched{views: e.prefix + "/views" + testPrefix + "/" + ws + "/", commits: w.repo.commits}, plan: p, faults: p.faults}
		w.repo.hook = s.pds
		s.client = &schedReplica{replica: &replica{name: "-"}, sched: s.sched}
		s.play(c)
		s.check()
		found, trace = s.found, s.trace
		time.Sleep(5 * time.Minute) // Let every pending timeout expire.
	})
	return found, trace
}

// violation records a broken invariant.
func (s *schedule) violation(format string, args ...any) {
	s.found = append(s.found, fmt.Sprintf(format, args...))
}

// startReplica starts or restarts the i-th replica.
func (s *schedule) startReplica(i int) {
	name := fmt.Sprintf("%c%d", 'A'+i, s.restarts)
	r := &schedReplica{sched: s.sched, faults: &s.faults, late: s.plan.late}
	r.base, r.cancel = context.WithCancel(context.Background())
	r.replica = s.replica(name, func(c *HubConfig) {
		c.IntentTerm, c.PutTimeout, c.CheckTimeout = schedTerm, schedTerm*2/3, schedCheckTimeout
		if s.plan.quota > 0 {
			c.Quota = &schedQuota{s.sched, s.plan.quota}
		}
	})
	r.hub.keepContext = context.WithoutCancel
	r.hub.failpoint = func(point string) bool {
		if point != "pause" {
			return false
		}
		if s.choices == nil {
			time.Sleep(time.Millisecond)
		}
		s.park(r, "", point, nil)
		return true
	}
	if i < len(s.replicas) {
		s.replicas[i] = r
	} else {
		s.replicas = append(s.replicas, r)
	}
	if s.choices != nil {
		go s.ingestLoop(r)
	}
}

// actx returns the context of an actor on this replica.
func (r *schedReplica) actx(actor string) context.Context {
	return withActor(context.WithValue(workspaces.With(r.base, r.ws), schedReplicaKey{}, r), actor)
}

// ingestLoop simulates the mount's goroutine. It handles one event at a time. Depending on the
// schedule's choices, the event can be duplicated, reordered or dropped.
func (s *schedule) ingestLoop(r *schedReplica) {
	ctx := r.actx("ingest")
	failed := true // A new mount starts with a gap, so it has work.
	for {
		s.park(r, "ingest", "idle", func() bool { return failed || r.src.waiting() > 0 || s.stopping })
		if s.stopping || ctx.Err() != nil {
			return
		}
		if n := r.src.waiting(); n > 0 && s.choices != nil {
			switch what := s.choices.pick(8); {
			case what == 7:
				r.src.deliver(0, true) // The event will be delivered again.
			case what == 6:
				r.src.deliver(s.choices.pick(n), false)
			case what == 5 && s.plan.drops:
				r.src.drop(0)
				s.dropped = true
			default:
				r.src.deliver(0, false)
			}
		}
		failed = r.m().catchUp(ctx) != nil
		if failed {
			s.park(r, "ingest", "pause", nil)
		}
	}
}

// play starts the clients, and runs them in the order that the choices determine.
func (s *schedule) play(c *choices) {
	s.startReplica(0)
	s.startReplica(1)
	s.setUp(c)
	for _, r := range s.replicas {
		r.deliverAll()
	}
	s.choices = c
	for _, r := range s.replicas {
		go s.ingestLoop(r)
	}
	s.draw()
	synctest.Wait()
	stay := c.pick(3) // 0 allows any order, and other values mostly avoid context switches.
	for n := 0; s.running.Load() > 0; n++ {
		if n > 4000 {
			s.violation("livelock: the clients did not finish")
			break
		}
		s.next(stay)
	}
	s.finish()
}

// next performs one step: it crashes a replica, advances time, applies a delayed write, or resumes
// a goroutine.
func (s *schedule) next(stay int) {
	c, before := s.choices, s.changesLocked()
	switch what := c.pick(32); {
	case what == 31 && s.plan.crashes > 0:
		s.plan.crashes--
		i := c.pick(2)
		s.crash(s.replicas[i])
		s.restarts++
		s.startReplica(i)
		synctest.Wait()
		return
	case what == 30 && s.plan.jumps > 0:
		s.plan.jumps--
		jump := []time.Duration{time.Second, schedTerm + time.Second}[c.pick(2)]
		s.jumped += jump
		s.pass(jump)
		return
	case what >= 27 && what < 30 && s.repo.land():
		s.note("-- a late write lands")
		return
	}
	all := s.eligible()
	switch {
	case len(all) == 0:
		s.idle++
		s.pass([]time.Duration{10 * time.Millisecond, time.Second, schedTerm / 2}[min(s.idle-1, 2)])
		return
	case stay > 0 && c.pick(4) > 0:
		s.step(all[0])
	default:
		s.step(all[c.pick(len(all))])
	}
	if s.changesLocked() != before {
		s.idle = 0
	}
}

// finish stops the replicas' loops, resolves all remaining write intents, and delivers all events.
func (s *schedule) finish() {
	s.note("-- quiet")
	landLast := s.choices.pick(2) == 1
	if !landLast {
		s.landAll()
	}
	s.stopping, s.choices = true, nil
	for {
		s.mu.Lock()
		var p *parkedAt
		if len(s.parked) > 0 {
			p = s.parked[0]
		}
		s.mu.Unlock()
		if p == nil {
			break
		}
		s.step(p)
	}
	time.Sleep(schedTerm + time.Second)
	for _, r := range s.replicas {
		r.hub.sweep(r.actx("sweep"), synchronously)
	}
	s.landAll()
	for _, r := range s.replicas {
		r.deliverAllAs(r.actx("ingest")) // These ingests are also recorded in the history.
	}
	for _, r := range s.replicas {
		r.deliverAllAs(r.actx("ingest")) // The first round may have freed capacity for waiting records.
	}
	time.Sleep(time.Second)
}

// landAll applies all delayed writes.
func (s *schedule) landAll() {
	for s.repo.land() {
		s.note("-- a late write lands")
	}
}
