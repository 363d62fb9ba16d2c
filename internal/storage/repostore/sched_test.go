package repostore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	goruntime "runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// sched is a deterministic scheduler. Every goroutine under test blocks ("parks") before each etcd
// transaction, each PDS call and each pause between retries. When no goroutine can run, the
// scheduler resumes one parked goroutine. A list of choices determines which one. The goroutines
// use the fake time of a synctest bubble, and only the scheduler advances that time.
type sched struct {
	choices *choices
	views   string     // the etcd prefix of this schedule's views
	commits func() int // returns the number of commits in the repository

	mu      sync.Mutex // guards the fields below
	parked  []*parkedAt
	arrived int
	last    string // the actor that ran last
	changes int    // counts state changes; a retry is useless until the next one
	idle    int    // consecutive rounds in which only time could advance
	history []viewChange
	trace   []string
	taking  map[string]int // objects that have reserved quota but do not exist yet
}

// parkedAt is a goroutine that waits for its turn.
type parkedAt struct {
	actor, point string
	replica      *schedReplica
	order        int
	pausedAt     int         // the change count when it paused, or -1 if it is not in a retry pause
	ready        func() bool // if set, the goroutine can resume only when this returns true
	resume       chan struct{}
}

// viewChange is one state of a view, in the order of etcd's revisions.
type viewChange struct {
	revision int64
	name     string
	value    []byte // nil for a deletion
	by       string
}

func (c viewChange) String() string {
	if c.value == nil {
		return fmt.Sprintf("[%s gone at revision %d]", c.name, c.revision)
	}
	st, object, err := objectdb.OpenStamp(c.value)
	obj, err2 := runtime.Decode(widgetCodec, object)
	if err := errors.Join(err, err2); err != nil {
		return err.Error()
	}
	w := obj.(*widget)
	return fmt.Sprintf("[%s at revision %d: uid %s, generation %d, labels %v, items %v, cid %.6s, rev %s]", c.name, c.revision, w.UID, w.Generation,
		slices.Sorted(maps.Keys(w.Labels)), slices.Sorted(maps.Keys(w.Spec.Items)), tail(st.CID), st.Rev)
}

type schedReplicaKey struct{}

func schedReplicaFrom(ctx context.Context) *schedReplica {
	r, _ := ctx.Value(schedReplicaKey{}).(*schedReplica)
	return r
}

// beforeEtcd blocks a call to etcd until the scheduler resumes the calling goroutine.
func beforeEtcd(ctx context.Context, what string) error {
	if r := schedReplicaFrom(ctx); r != nil {
		r.sched.park(r, actorFrom(ctx), "etcd: "+what, nil)
	}
	return ctx.Err()
}

// park blocks until the scheduler resumes the calling goroutine. If the goroutine's replica has
// crashed, the goroutine exits instead.
func (s *sched) park(r *schedReplica, actor, point string, ready func() bool) {
	if r.dead.Load() {
		goruntime.Goexit()
	}
	if s.choices == nil {
		return // Scheduling has not started, or has ended.
	}
	p := &parkedAt{actor: actor, point: point, replica: r, pausedAt: -1, ready: ready, resume: make(chan struct{})}
	s.mu.Lock()
	if point == "pause" {
		p.pausedAt = s.changesLocked()
	}
	p.order = s.arrived
	s.arrived++
	s.parked = append(s.parked, p)
	s.mu.Unlock()
	<-p.resume
	if r.dead.Load() {
		goruntime.Goexit()
	}
}

// changesLocked returns the number of state changes in etcd and the repository.
func (s *sched) changesLocked() int { return s.changes + s.commits() }

// eligible returns the parked goroutines that can resume. The most recently run goroutine is first
// in the list, so choice 0 means no context switch.
func (s *sched) eligible() []*parkedAt {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []*parkedAt
	now := s.changesLocked()
	for _, p := range s.parked {
		if p.pausedAt >= now || p.ready != nil && !p.ready() {
			continue // A retry cannot make progress until the state changes.
		}
		out = append(out, p)
	}
	rank := func(p *parkedAt) string {
		r := "1"
		switch {
		case p.pausedAt >= 0 || p.ready != nil:
			r = "2"
		case p.actor == s.last:
			r = "0"
		}
		return fmt.Sprint(r, p.actor, "|", p.point)
	}
	slices.SortStableFunc(out, func(a, b *parkedAt) int { return strings.Compare(rank(a), rank(b)) })
	return out
}

// step resumes p, and waits until every goroutine is parked or blocked again.
func (s *sched) step(p *parkedAt) {
	s.mu.Lock()
	s.parked = slices.DeleteFunc(s.parked, func(q *parkedAt) bool { return q == p })
	if p.pausedAt < 0 {
		s.last = p.actor
		s.trace = append(s.trace, p.replica.name+" "+p.actor+": "+p.point)
	}
	s.mu.Unlock()
	close(p.resume)
	synctest.Wait()
}

func (s *sched) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trace = append(s.trace, fmt.Sprintf(format, args...))
	s.changes++
}

// pass advances the fake time by d.
func (s *sched) pass(d time.Duration) {
	s.note("-- %s pass", d)
	time.Sleep(d)
	synctest.Wait()
}

// crash kills all of a replica's goroutines between two steps.
func (s *sched) crash(r *schedReplica) {
	s.note("-- %s crashes", r.name)
	r.dead.Store(true)
	r.cancel()
	s.mu.Lock()
	var gone []*parkedAt
	s.parked = slices.DeleteFunc(s.parked, func(p *parkedAt) bool {
		if p.replica == r {
			gone = append(gone, p)
		}
		return p.replica == r
	})
	s.mu.Unlock()
	for _, p := range gone {
		close(p.resume)
	}
	synctest.Wait()
}

// recordViews logs a transaction's changes to the stored objects (views). It reports whether the
// transaction wrote any key.
func (s *sched) recordViews(by string, revision int64, ops []clientv3.Op) (wrote bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, op := range ops {
		if !op.IsGet() {
			s.changes++
			wrote = true
		}
		name, ok := strings.CutPrefix(string(op.KeyBytes()), s.views)
		if !ok || op.IsGet() {
			continue
		}
		c := viewChange{revision, name, nil, by}
		if op.IsPut() {
			c.value = op.ValueBytes()
		}
		s.history = append(s.history, c)
		s.trace = append(s.trace, "   "+c.String())
	}
	return wrote
}

// states returns the number of recorded view changes.
func (s *sched) states() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.history)
}

// pds is the hook that runs before each call to the repository. It parks the caller, and
// then chooses which fault to inject, if any.
func (s *sched) pds(ctx context.Context, call string, key atproto.Key) memFault {
	r := schedReplicaFrom(ctx)
	if r == nil {
		return memFault{}
	}
	s.park(r, actorFrom(ctx), "pds: "+call+" "+key.RKey, nil)
	write := call == "put" || call == "delete"
	if r.late && !write || !r.injectFault(call) {
		return memFault{}
	}
	f := memFault{err: fmt.Errorf("%w: injected", atproto.ErrUnavailable)}
	if write {
		f = []memFault{{late: true}, {lost: true}, f}[s.choices.pick(3)]
		if r.late {
			f = memFault{late: true}
		}
	}
	s.note("-- the fault is %+v", f)
	return f
}

// injectFault chooses whether to inject a fault into this call.
func (r *schedReplica) injectFault(call string) bool {
	s := r.sched
	if s.choices == nil || r.faults == nil || *r.faults == 0 {
		return false
	}
	odds := 16
	if r.late {
		odds = 3
	}
	if s.choices.pick(odds) != odds-1 {
		return false
	}
	*r.faults--
	s.note("-- fault in %s", call)
	return true
}
