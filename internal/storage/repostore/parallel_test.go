package repostore

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// parallelRun is the state of TestParallel. That test runs goroutines for a few seconds, and does
// not use the deterministic scheduler.
type parallelRun struct {
	t        *testing.T
	w        *world
	replicas []*replica
	names    []string
	begun    time.Time

	mu                    sync.Mutex
	labels, items         map[string][]string // the acknowledged labels and items of each object
	acked, refused, edits int
}

// TestParallel runs two complete replicas against a PDS with latency. Clients concurrently make
// public writes, private writes, external edits and reads. No acknowledged label or declaration may
// be lost, and no list may be stale.
func TestParallel(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.repo.hook = func(context.Context, string, atproto.Key) memFault {
		time.Sleep(time.Duration(rand.IntN(4000)) * time.Microsecond)
		return memFault{}
	}
	p := &parallelRun{t: t, w: w, replicas: []*replica{w.live("A"), w.live("B")}, labels: map[string][]string{}, items: map[string][]string{}}
	for i := range 4 {
		p.names = append(p.names, fmt.Sprint("o", i))
		if _, err := p.replicas[0].create(p.replicas[0].ctx(), aWidget(p.names[i], "base")); err != nil {
			t.Fatal(err)
		}
	}
	p.begun = time.Now()
	var wg sync.WaitGroup
	for i := range 6 {
		wg.Go(func() { p.write(fmt.Sprint("w", i)) })
	}
	wg.Go(p.edit)
	wg.Go(p.writeStatus)
	wg.Wait()
	p.check()
}

// keepGoing returns true for the first 4 seconds. After that, it returns true until enough writes
// and edits have been made or a minute has passed.
func (p *parallelRun) keepGoing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	since := time.Since(p.begun)
	return since < 4*time.Second || since < time.Minute && (p.acked < 50 || p.edits < 10)
}

func (p *parallelRun) pick() (*replica, string) {
	return p.replicas[rand.IntN(len(p.replicas))], p.names[rand.IntN(len(p.names))]
}

func (p *parallelRun) write(id string) {
	for n := 0; p.keepGoing(); n++ {
		r, name := p.pick()
		label, private := fmt.Sprint(id, "-", n), rand.IntN(3) == 0
		_, err := r.update(r.ctx(), name, "", func(w *widget) error {
			setLabel(w, label)
			if !private {
				setItem(w, label)
			}
			return nil
		})
		p.mu.Lock()
		switch {
		case err == nil:
			p.acked++
			p.labels[name] = append(p.labels[name], label)
			if !private {
				p.items[name] = append(p.items[name], label)
			}
		case apierrors.IsConflict(err):
			p.refused++
		default:
			p.t.Errorf("write: %v", err)
		}
		p.mu.Unlock()
	}
}

// writeStatus repeatedly changes the phase of objects, so that the status publishers always have
// work.
func (p *parallelRun) writeStatus() {
	for n := 0; p.keepGoing(); n++ {
		r, name := p.pick()
		if err := r.setPhase(r.ctx(), name, fmt.Sprint("Phase", n)); err != nil && !apierrors.IsConflict(err) {
			p.t.Errorf("status: %v", err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// edit makes external edits, and checks that a list immediately shows each edit.
func (p *parallelRun) edit() {
	ctx := withActor(p.t.Context(), externalActor)
	for n := 0; p.keepGoing(); n++ {
		r, name := p.pick()
		rec, err := p.w.repo.GetRecord(ctx, recordKey(name))
		if err != nil {
			p.t.Error(err)
			return
		}
		items, _ := rec.Value["items"].(map[string]any)
		if items == nil {
			items = map[string]any{}
		}
		item := fmt.Sprint("foreign", n)
		items[item], rec.Value["items"] = "v", items
		if _, err := p.w.repo.PutRecord(ctx, recordKey(name), rec.Value, atproto.Swap{CID: rec.CID}); err != nil {
			continue // Another write won the race.
		}
		all, err := r.list(r.ctx())
		if err != nil || all[name] == nil || all[name].Spec.Items[item] == "" {
			p.t.Errorf("the list after %s shows %v, %v, want the new item", item, all[name], err)
		}
		p.mu.Lock()
		p.items[name] = append(p.items[name], item)
		p.edits++
		p.mu.Unlock()
		time.Sleep(10 * time.Millisecond)
	}
}

func (p *parallelRun) check() {
	r := p.replicas[0]
	all, err := r.list(r.ctx())
	if err != nil {
		p.t.Fatal(err)
	}
	lost := 0
	for _, name := range p.names {
		obj := all[name]
		if !declares(obj, p.w.repo.value(recordKey(name))) {
			p.t.Errorf("%s does not match its record", name)
		}
		for _, l := range p.labels[name] {
			if obj.Labels[l] == "" {
				lost++
			}
		}
		for _, i := range p.items[name] {
			if obj.Spec.Items[i] == "" {
				lost++
			}
		}
	}
	if lost > 0 {
		p.t.Errorf("%d acknowledged labels and items were lost", lost)
	}
	if p.acked < 50 || p.edits < 10 {
		p.t.Errorf("got %d writes and %d edits, want at least 50 and 10", p.acked, p.edits)
	}
	eventually(p.t, "the statuses to be in the records", func() bool {
		for _, name := range p.names {
			obj, _ := r.storedView(name)
			if !r.inSync(name, obj.Status.Phase) {
				return false
			}
		}
		return true
	})
	p.t.Logf("%d acknowledged, %d refused, %d foreign edits", p.acked, p.refused, p.edits)
}
