package repostore

import (
	"context"
	"fmt"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/storage"
	"pgregory.net/rapid"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
)

// TestOrder runs API writes, external edits, deletions, re-creations, restarts and view losses in
// random order. Events can be late, duplicated, reordered or dropped, and PDS responses can be
// lost. After each step, every object must satisfy the rules for its UID, generation and
// resourceVersion. At the end, the views must match the repository.
func TestOrder(t *testing.T) {
	t.Parallel()
	testetcd.Client(t)
	rapid.Check(t, func(rt *rapid.T) {
		o := newOrderRun(t, rt)
		rt.Repeat(map[string]func(*rapid.T){
			"":           o.rules,
			"create":     o.create,
			"update":     o.update,
			"label":      o.label,
			"delete":     o.delete,
			"status":     o.status,
			"publish":    o.publish,
			"edit":       o.edit,
			"break":      o.breakRecord,
			"erase":      o.erase,
			"deliver":    o.deliver,
			"disorder":   o.disorder,
			"ingest":     o.ingest,
			"disconnect": o.disconnect,
			"list":       o.list,
			"restart":    o.restart,
			"wipe":       o.wipeViews,
			"fault":      o.fault,
			"wait":       o.wait,
		})
		o.settle()
	})
}

var orderNames = []string{"a", "b", "c"}

// orderRun is the state of one random sequence of steps.
type orderRun struct {
	*world
	rt       *rapid.T
	replicas []*replica
	n        int
	next     memFault // the fault for the next write
	labels   map[string][]string
	seen     map[string]*widget // the objects after the previous step
	revs     map[string]string
	lives    map[string]map[string]bool // name → UIDs of deleted objects
}

func newOrderRun(t *testing.T, rt *rapid.T) *orderRun {
	w := newWorld(t)
	o := &orderRun{world: w, rt: rt, labels: map[string][]string{}, seen: map[string]*widget{}, revs: map[string]string{}, lives: map[string]map[string]bool{}}
	w.repo.hook = func(_ context.Context, call string, _ atproto.Key) (f memFault) {
		if call == "put" || call == "delete" {
			f, o.next = o.next, memFault{}
		}
		return f
	}
	for _, name := range orderNames {
		o.lives[name] = map[string]bool{}
	}
	o.replicas = []*replica{o.start("A"), o.start("B")}
	return o
}

// start returns a new replica. Between retries, the replica advances the fake clock
// instead of sleeping. Write intents therefore expire without a real delay.
func (o *orderRun) start(name string) *replica {
	r := o.world.replica(name)
	r.hub.failpoint = func(point string) bool {
		if point == "pause" {
			o.clock.jump(time.Second)
		}
		return point == "pause"
	}
	return r
}

func (o *orderRun) name(rt *rapid.T) string { return rapid.SampledFrom(orderNames).Draw(rt, "name") }

func (o *orderRun) on(rt *rapid.T) *replica {
	return o.replicas[rapid.IntRange(0, len(o.replicas)-1).Draw(rt, "replica")]
}

func (o *orderRun) id(kind string) string {
	o.n++
	return fmt.Sprint(kind, o.n)
}

// expected fails the run if err is not one of the errors that an operation may return.
func expected(rt *rapid.T, err error) {
	if err != nil && !storage.IsNotFound(err) && !storage.IsExist(err) && !apierrors.IsConflict(err) && !apierrors.IsTimeout(err) {
		rt.Fatalf("unexpected error: %v", err)
	}
}

func (o *orderRun) create(rt *rapid.T) {
	r, name, id := o.on(rt), o.name(rt), o.id("create")
	w := aWidget(name, rapid.SampledFrom([]string{"x", "y"}).Draw(rt, "text"))
	w.UID = types.UID("uid-" + id)
	setLabel(w, id)
	obj, err := r.create(r.ctx(), w)
	expected(rt, err)
	if err == nil {
		if obj.UID != w.UID {
			rt.Fatalf("create with UID %s returned UID %s", w.UID, obj.UID)
		}
		o.labels[string(w.UID)] = []string{id}
	}
}

func (o *orderRun) change(rt *rapid.T, r *replica, name, id string, f func(*widget)) {
	obj, err := r.update(r.ctx(), name, "", func(w *widget) error {
		f(w)
		setLabel(w, id)
		return nil
	})
	expected(rt, err)
	if err == nil {
		o.labels[string(obj.UID)] = append(o.labels[string(obj.UID)], id)
	}
}

func (o *orderRun) update(rt *rapid.T) {
	text := rapid.SampledFrom([]string{"x", "y", "z"}).Draw(rt, "text")
	o.change(rt, o.on(rt), o.name(rt), o.id("update"), func(w *widget) { w.Spec.Text = text })
}

func (o *orderRun) label(rt *rapid.T) {
	o.change(rt, o.on(rt), o.name(rt), o.id("label"), func(*widget) {})
}

func (o *orderRun) status(rt *rapid.T) {
	id := o.id("status")
	o.change(rt, o.on(rt), o.name(rt), id, func(w *widget) { w.Status.Phase = id })
}

func (o *orderRun) publish(rt *rapid.T) {
	r := o.on(rt)
	if err := r.store.publishOne(r.ctx(), r.ref(o.name(rt)), false); err != nil {
		rt.Logf("publish: %v", err) // The publisher would retry.
	}
}

func (o *orderRun) delete(rt *rapid.T) {
	r, name := o.on(rt), o.name(rt)
	err := r.delete(r.ctx(), name)
	expected(rt, err)
	if obj, _ := r.storedView(name); err == nil && obj != nil {
		rt.Fatalf("%s still exists after its deletion", name)
	}
}

func (o *orderRun) edit(rt *rapid.T) {
	record := widgetRecord(rapid.SampledFrom([]string{"x", "y", "z"}).Draw(rt, "text"))
	if rapid.Bool().Draw(rt, "keeps status") {
		if status := o.repo.value(recordKey("a"))["status"]; status != nil {
			record["status"] = status
		}
	}
	o.repo.editExternally(recordKey(o.name(rt)), record)
}

func (o *orderRun) breakRecord(rt *rapid.T) {
	o.repo.editExternally(recordKey(o.name(rt)), map[string]any{"$type": widgetCollection})
}

func (o *orderRun) erase(rt *rapid.T) { o.repo.editExternally(recordKey(o.name(rt)), nil) }

func (o *orderRun) deliver(rt *rapid.T) { o.on(rt).src.deliver(0, false) }

// disorder delivers one event out of order, duplicates it, or drops it.
func (o *orderRun) disorder(rt *rapid.T) {
	src := o.on(rt).src
	n := src.waiting()
	if n == 0 {
		rt.Skip("no event") // rapid draws another step instead, so no check is skipped.
	}
	i := rapid.IntRange(0, n-1).Draw(rt, "event")
	switch rapid.SampledFrom([]string{"late", "twice", "never"}).Draw(rt, "what") {
	case "late":
		src.deliver(i, false)
	case "twice":
		src.deliver(i, true)
	case "never":
		src.drop(i)
	}
}

func (o *orderRun) ingest(rt *rapid.T) {
	r := o.on(rt)
	if err := r.m().catchUp(r.ctx()); err != nil {
		rt.Logf("ingest: %v", err)
	}
}

func (o *orderRun) disconnect(rt *rapid.T) {
	src := o.on(rt).src
	if src.Connected() {
		src.disconnect()
	} else {
		src.reconnect()
	}
}

// list checks that a consistent list matches the repository.
func (o *orderRun) list(rt *rapid.T) { o.listOn(rt, o.on(rt)) }

func (o *orderRun) listOn(rt *rapid.T, r *replica) {
	all, err := r.list(r.ctx())
	if err != nil {
		rt.Fatalf("list: %v", err)
	}
	for _, name := range orderNames {
		record := o.repo.value(recordKey(name))
		switch {
		case (all[name] == nil) != (record == nil):
			rt.Fatalf("list: %s is %v, its record %v", name, all[name], record)
		case record != nil && valid(record) && !declares(all[name], record):
			rt.Fatalf("list: %s shows %q, its record %v", name, all[name].Spec.Text, record)
		}
	}
}

func (o *orderRun) restart(rt *rapid.T) {
	i := rapid.IntRange(0, len(o.replicas)-1).Draw(rt, "replica")
	o.replicas[i] = o.start(o.id("R"))
}

// wipeViews deletes the views and restarts all replicas. Labels are stored only in the views, so
// they are lost.
func (o *orderRun) wipeViews(*rapid.T) {
	o.wipe()
	clear(o.labels)
	clear(o.revs)
	for name, w := range o.seen {
		if w != nil {
			w.Generation = 0
			o.seen[name] = w
		}
	}
	for i := range o.replicas {
		o.replicas[i] = o.start(o.id("R"))
	}
}

func (o *orderRun) fault(rt *rapid.T) {
	if o.next = (memFault{lost: true}); rapid.Bool().Draw(rt, "lands late") {
		o.next = memFault{late: true}
	}
}

func (o *orderRun) wait(rt *rapid.T) {
	o.clock.jump(time.Minute)
	if rapid.Bool().Draw(rt, "late writes land") {
		o.repo.land()
	}
	r := o.on(rt)
	r.hub.sweep(r.ctx(), synchronously)
}
