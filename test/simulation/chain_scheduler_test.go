package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

// chain is a simulation that runs the controllers together: the deployment controller, the requester, the backup,
// check and delivery controllers, the bidder and the hosting controller. A single random source determines the
// whole schedule.
type chain struct {
	*world
	random *rand.Rand
	// alice is the requester's account, which all sites share.
	alice     *pds
	sites     []*site
	centers   []*center
	processes []*process
	oracle
	data dataOracle
	// roleChanges counts the changes of dataRole.
	roleChanges int
	// internet is nil unless the controllers read other accounts through the real network code.
	internet *internet
}

// violation is the panic value that ends a simulation.
type violation string

func (c *chain) violate(format string, args ...any) { panic(violation(fmt.Sprintf(format, args...))) }

func (c *chain) must(err error) {
	if err != nil {
		c.violate("unexpected error: %v", err)
	}
}

// simulate runs a script against one requesting installation and two hosts. It returns the violated
// invariant, if any, and the history.
func simulate(script func(*chain)) (failure violation, history []string) {
	return simulateEmpty(func(c *chain) {
		c.alice = c.newPDS("alice.test")
		c.addCenter("hugo.test")
		c.addCenter("ines.test")
		c.addSite()
		c.settle(time.Second)
		script(c)
	})
}

// simulateEmpty is like simulate, but the script must add the accounts and installations.
func simulateEmpty(script func(*chain)) (failure violation, history []string) {
	c := &chain{world: newWorld(nil), random: rand.New(rand.NewPCG(0, 0)), oracle: newOracle()}
	c.fail, c.data.storage = c.violate, teststorage.NewMemory()
	defer func() {
		if p := recover(); p != nil {
			var ok bool
			if failure, ok = p.(violation); !ok {
				panic(p)
			}
		}
		history = c.history
		for _, p := range c.processes {
			p.abort()
		}
	}()
	script(c)
	return "", nil
}

func choose[T any](c *chain, from ...T) T { return from[c.random.IntN(len(from))] }

func (c *chain) oneIn(n int) bool { return c.random.IntN(n) == 0 }

func sortedValues[T any](m map[string]T) []T {
	out := make([]T, 0, len(m))
	for _, name := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[name])
	}
	return out
}

// process represents one controller. It holds the controller's work queue and the
// Reconcile calls that are in progress.
type process struct {
	world     *world
	name      string
	reconcile func(context.Context, any) (time.Time, error)
	queue     queue[any]
	running   map[any]*run
	stopped   bool
}

func (c *chain) newProcess(name string) *process {
	p := &process{world: c.world, name: name, running: map[any]*run{}}
	c.processes = append(c.processes, p)
	return p
}

// launch replaces a process's reconciler and empties its queue.
func launch[K any](p *process, reconcile func(context.Context, K) (time.Time, error)) {
	p.abort()
	p.queue, p.stopped = queue[any]{}, false
	p.reconcile = func(ctx context.Context, key any) (time.Time, error) { return reconcile(ctx, key.(K)) }
}

func (p *process) abort() {
	for _, r := range p.running {
		r.stop()
	}
	clear(p.running)
}

func (p *process) enqueue(key any) { p.queue.add(key, p.world.now) }

// A task is a work queue key that the scheduler can run now. Either the key is due, or its
// Reconcile is paused just before an API call.
type task struct {
	*process
	key any
}

// runnable returns the tasks that can run now, in a stable order. It also returns the earliest time
// at which a queued key is due.
func (c *chain) runnable() (tasks []task, next time.Time) {
	next = c.now.Add(1000 * day)
	for _, p := range c.processes {
		if p.stopped {
			continue
		}
		first := len(tasks)
		for key := range p.running {
			tasks = append(tasks, task{p, key})
		}
		for key, at := range p.queue.due {
			if !at.After(c.now) && p.running[key] == nil {
				tasks = append(tasks, task{p, key})
			}
		}
		next = earliest(next, p.queue.due)
		slices.SortFunc(tasks[first:], func(a, b task) int { return cmp.Compare(fmt.Sprint(a.key), fmt.Sprint(b.key)) })
	}
	return tasks, next
}

// advance lets a task make one API call, which has the outcome f.
func (t task) advance(f outcome) {
	r := t.running[t.key]
	if r == nil {
		delete(t.queue.due, t.key)
		r = begin(t.name, func(ctx context.Context) (time.Time, error) { return t.reconcile(ctx, t.key) })
		t.running[t.key] = r
	}
	r.outcome = f
	if _, more := r.next(); !more {
		delete(t.running, t.key)
		t.done(r)
	}
}

func (t task) complete() {
	if t.running[t.key] == nil {
		delete(t.queue.due, t.key)
		r := &run{}
		r.requeueAt, r.err = t.reconcile(direct, t.key)
		t.done(r)
	}
	for t.running[t.key] != nil {
		t.advance(works)
	}
}

func (t task) done(r *run) {
	if r.err != nil && t.queue.failures[t.key] == 3 {
		t.world.note("%s keeps failing for %v: %v", t.name, t.key, r.err)
	}
	t.queue.done(t.key, t.world.now, r, 0)
}

// interleave lets randomly chosen tasks make the given number of API calls. If flaky is true, some
// calls fail or lose their response.
func (c *chain) interleave(calls int, flaky bool) {
	for range calls {
		tasks, _ := c.runnable()
		switch {
		case len(tasks) == 0:
			c.now = c.now.Add(100 * time.Millisecond)
		case flaky && c.oneIn(8):
			choose(c, tasks...).advance(choose(c, fails, lost))
		default:
			choose(c, tasks...).advance(works)
		}
	}
}

// until lets the tasks make one call at a time, and stops when the condition holds.
func (c *chain) until(condition func() bool) {
	for calls := 0; !condition(); calls++ {
		if c.interleave(1, false); calls > 5000 {
			c.violate("the scenario does not reach the expected state")
		}
	}
}

// settle runs all processes for the given period, without injecting new faults. It lets timers fire
// late, and increasingly so as the period goes on. A controller that polls therefore runs less
// often, which makes it cheap to simulate several weeks.
func (c *chain) settle(period time.Duration) {
	start, end := c.now, c.now.Add(period)
	for rounds, shortWaits := 0, 0; ; rounds++ {
		if rounds > 500 {
			c.violate("C5: the controllers do not become idle")
		}
		tasks, next := c.runnable()
		c.random.Shuffle(len(tasks), func(i, j int) { tasks[i], tasks[j] = tasks[j], tasks[i] })
		for _, t := range tasks {
			t.complete()
		}
		if len(tasks) > 0 || c.pollChecks() {
			continue
		}
		if !c.now.Before(end) {
			return
		}
		wait := next.Sub(c.now)
		if shortWaits++; wait >= 5*time.Second || shortWaits > 12 {
			wait, shortWaits = max(wait, min(c.now.Sub(start)/4, 6*time.Hour)), 0
		}
		c.now, rounds = c.now.Add(min(wait, end.Sub(c.now))), 0
	}
}

// callWithResult is like call(), but for an API call that returns a value.
func callWithResult[T any](ctx context.Context, what string, do func() (T, error)) (T, error) {
	var out, zero T
	err := call(ctx, what, func() (err error) {
		out, err = do()
		return err
	})
	if err != nil {
		return zero, err
	}
	return out, nil
}
