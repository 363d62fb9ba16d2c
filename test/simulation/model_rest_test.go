package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// calm lets one controller of each installation do what it is woken for, and the providers
// what they are told, until that time has passed. Nothing goes wrong by itself.
func (m *model) calm(most time.Duration) {
	end := m.now.Add(most)
	for n := 0; ; n++ {
		if n > 20000 {
			m.fail("it doesn't come to rest")
		}
		next := m.work()
		if next.After(end) {
			m.pass(end.Sub(m.now))
			return
		}
		m.pass(next.Sub(m.now))
	}
}

// some of what is due now is done, and the rest stays due.
func (m *model) some(reconciles int) {
	m.left = reconciles
	m.work()
	m.left = 0
}

// work does all that is due now, and tells when something is due next.
func (m *model) work() time.Time {
	for _, a := range m.askers {
		a.companion()
		if m.gone[a.did] {
			continue
		}
		c := a.controllers[0]
		for _, k := range dueNow(m, &c.queue, func(a, b requester.Key) int { return cmp.Compare(a.Name, b.Name) }) {
			c.catchUp()
			m.finish(begin(fmt.Sprint(short(a.did), " ", k.Name, k.Repo), func(ctx context.Context) (time.Time, error) { return c.Reconcile(ctx, k) }),
				func(r *run) { c.queue.done(k, m.now, r, a.clock.by) })
		}
	}
	for _, h := range m.hosts {
		for _, name := range slices.Sorted(maps.Keys(h.deployments)) {
			h.step(name)
		}
		if m.gone[h.did] {
			continue
		}
		c := h.controllers[0]
		for _, k := range dueNow(m, &c.queue, func(a, b bidder.Key) int {
			return cmp.Or(cmp.Compare(a.Requester, b.Requester), cmp.Compare(a.RKey, b.RKey))
		}) {
			c.catchUp()
			m.finish(begin(fmt.Sprint(short(h.did), " ", k.RKey), func(ctx context.Context) (time.Time, error) { return c.Reconcile(ctx, k) }),
				func(r *run) { c.queue.done(k, m.now, r, h.clock.by) })
		}
	}
	next := m.now.Add(1000 * day)
	for _, a := range m.askers {
		if !m.gone[a.did] {
			next = earliest(next, a.controllers[0].queue.due)
		}
	}
	for _, h := range m.hosts {
		if !m.gone[h.did] {
			next = earliest(next, h.controllers[0].queue.due)
		}
	}
	return next
}

// finish a reconcile without a fault.
func (m *model) finish(r *run, done func(*run)) {
	for more := true; more; {
		var what string
		if what, more = r.next(); !more {
			break
		}
		m.calls = append(m.calls, r.what+": "+what)
		if !strings.HasPrefix(what, "read ") {
			m.note("%s: %s", r.what, what)
		}
	}
	done(r)
}

// dueNow takes what is due out of a queue, as much as is left to do.
func dueNow[K comparable](m *model, q *queue[K], compare func(a, b K) int) []K {
	var out []K
	for k, at := range q.due {
		if !at.After(m.now) {
			out = append(out, k)
		}
	}
	slices.SortFunc(out, compare)
	if m.left > 0 {
		out = out[:min(len(out), m.left-1)]
		m.left -= len(out)
	}
	for _, k := range out {
		delete(q.due, k)
	}
	return out
}

func earliest[K comparable](at time.Time, due map[K]time.Time) time.Time {
	for _, t := range due {
		if t.Before(at) {
			at = t
		}
	}
	return at
}

// rest ends all faults, but for the crash of the controllers that go on.
func (m *model) rest(t *rapid.T) {
	m.note("the faults stop")
	m.deaf = false
	for _, a := range m.accounts {
		a.turn(false)
	}
	for _, a := range m.askers {
		for _, c := range a.controllers {
			c.start()
		}
	}
	for _, h := range m.hosts {
		for _, c := range h.controllers {
			c.start()
		}
	}
	if all := slices.Sorted(maps.Keys(m.accounts)); rapid.IntRange(0, 2).Draw(t, "gone") == 0 {
		did := pick(t, "who", all)
		m.gone[did] = true
		m.accounts[did].turn(rapid.Bool().Draw(t, "silent"))
		m.note("%s is never seen again", short(did))
	}
	m.calm(2 * day)
	m.settled()
	m.promptly(t)
	if rapid.IntRange(0, 3).Draw(t, "long") > 0 {
		return
	}
	m.note("weeks pass")
	m.calm(25 * day) // whoever isn't held by anybody is announced, and ends
	m.settled()
	m.alone()
	m.idle()
}

// promptly checks that a guest is had, and given back, by events alone: nothing waits for a
// timer.
func (m *model) promptly(t *rapid.T) {
	if len(m.gone) > 0 || m.hosts[0].private {
		return
	}
	a := pick(t, "asker", m.askers)
	m.note("%s wants a guest now", short(a.did))
	name := a.request(&v1alpha1.ComputeContractSpec{UserData: canary}).Name
	m.calm(2 * time.Second)
	if c := a.contracts[name]; c.Status.Phase != v1alpha1.ComputeHeld {
		m.fail("%s is %s after two seconds: %s", name, c.Status.Phase, c.Status.Message)
	}
	if rapid.Bool().Draw(t, "keep") {
		return
	}
	a.change(name, func(c *contract) { c.Spec.Release = true })
	m.calm(2 * time.Second)
	if c := a.contracts[name]; c.Status.Phase != v1alpha1.ComputeReleased || m.guestAt(c.Status.Endpoint).runs {
		m.fail("M7: %s is %s two seconds after its release: %s", name, c.Status.Phase, c.Status.Message)
	}
}

// settled checks that every contract has come to what it asks for.
func (m *model) settled() {
	for _, a := range m.askers {
		if m.gone[a.did] {
			continue
		}
		for name, c := range a.contracts {
			switch p := c.Status.Phase; {
			case p.Finished():
			case c.Spec.Release || c.DeletionTimestamp != nil:
				m.fail("M7: %s is given back, and is %s", name, p)
			case p != v1alpha1.ComputeHeld:
				m.fail("%s is %s: %s", name, p, c.Status.Message)
			}
		}
		if keys := a.orphanKeys(); len(keys) > 0 && a.orphans == nil {
			m.fail("M7: the orphans %q of %s are not reported", keys, short(a.did))
		}
	}
}

// held is the contract that holds the guest of a request; nil: none.
func (a *asker) held(rkey string) *contract {
	for _, c := range a.contracts {
		if !c.Status.Phase.Finished() && c.Status.Attempt != nil && keyOf(c) == rkey {
			return c
		}
	}
	return nil
}

// alone checks that nobody runs whom no contract holds, or none that is looked after.
func (m *model) alone() {
	for _, g := range m.guests {
		if !g.runs || m.gone[g.host.did] {
			continue
		}
		k := requestKey(g.rfpURI)
		a := m.askerOf(k.Requester)
		c := a.held(k.RKey)
		if !m.gone[a.did] && slices.Contains(a.orphanKeys(), k.RKey) {
			continue // settled checks that it is reported.
		}
		if m.gone[a.did] || c == nil || g.isFor != string(c.UID) && !m.laws.loose(g) {
			m.fail("M7: guest %s runs, and nobody holds it", g.address)
		}
	}
}

func (m *model) askerOf(did string) *asker {
	return m.askers[slices.IndexFunc(m.askers, func(a *asker) bool { return a.did == did })]
}

// idle checks that guests at rest cost no writes but the signs of life. One whose date is
// wrong by weeks looks old, and is answered.
func (m *model) idle() {
	for _, a := range m.askers {
		for _, h := range m.hosts {
			if (a.clock.by - h.clock.by).Abs() > 3*day {
				return
			}
		}
	}
	before := m.writes
	m.calm(3 * day)
	if most := 4 * (len(m.askers) + len(m.hosts)); m.writes-before > most {
		m.fail("%d records are written in 3 days at rest, at most %d are due", m.writes-before, most)
	}
}
