package repostore

import (
	"context"
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
)

// inSync reports whether the record's status has the given phase and the publisher has no pending
// write.
func (r *replica) inSync(name, phase string) bool {
	obj, st := r.storedView(name)
	return obj != nil && obj.Status.Record != nil && obj.Status.Record.Direction == mapping.InSync && r.phaseIn(name) == phase &&
		obj.Status.Record.CID == r.repo.cidAt(recordKey(name), r.repo.head()) && st.CID == obj.Status.Record.CID
}

// The publisher combines consecutive status writes into one putRecord call.
func TestPublisherCoalesces(t *testing.T) {
	t.Parallel()
	const delay = 2 * time.Second
	w := newWorld(t)
	r := w.live("A", func(c *HubConfig) { c.PublishDelay = delay })
	begun := time.Now() // The create also starts the publisher's delay.
	if _, err := r.create(r.ctx(), aWidget("o", "base")); err != nil {
		t.Fatal(err)
	}
	commits := w.repo.commits()
	const n = 30
	for i := range n {
		if err := r.setPhase(r.ctx(), "o", fmt.Sprint("Phase", i)); err != nil {
			t.Fatal(err)
		}
	}
	took := time.Since(begun)
	eventually(t, "the last status in the record", func() bool { return r.inSync("o", fmt.Sprint("Phase", n-1)) })
	// On a slow machine, the publisher may need more than one putRecord call. The number of calls
	// must still be lower than the number of status writes.
	if got := w.repo.commits() - commits; got != 1 && (took < delay/2 || got >= n) {
		t.Errorf("got %d puts for %d status writes in %s, want 1", got, n, took)
	}
}

// A status write succeeds during a PDS outage, and is published after the outage.
func TestStatusDuringAnOutage(t *testing.T) {
	w := newWorld(t)
	r := w.live("A")
	for i := range 3 {
		if _, err := r.create(r.ctx(), aWidget(fmt.Sprint("o", i), "base")); err != nil {
			t.Fatal(err)
		}
	}
	w.repo.setDown(atproto.ErrUnavailable)
	for i := range 12 {
		if err := r.setPhase(r.ctx(), fmt.Sprint("o", i%3), fmt.Sprint("Phase", i)); err != nil {
			t.Fatalf("a status write during the outage: %v", err)
		}
	}
	eventually(t, "the publisher to try", func() bool { return w.repo.count("put") > 3 })
	commits := w.repo.commits()
	w.repo.setDown(nil)
	for i := range 3 {
		eventually(t, "the status to be published", func() bool { return r.inSync(fmt.Sprint("o", i), fmt.Sprint("Phase", 9+i)) })
	}
	if n := w.repo.commits() - commits; n != 3 {
		t.Errorf("got %d puts after the outage, want 3", n)
	}
}

// Two installations that share an account overwrite each other's status only a few times. After
// that, one installation stops publishing its status and sets the StatusContested condition.
func TestTwoInstallationsStopOverwritingEachOther(t *testing.T) {
	t.Parallel()
	one, two := newWorld(t), newWorld(t)
	two.repo = one.repo
	a, b := one.live("A"), two.live("B")
	if _, err := a.create(a.ctx(), aWidget("o", "base")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the second installation to serve the record", func() bool { obj, _ := b.storedView("o"); return obj != nil })
	if err := a.setPhase(a.ctx(), "o", "OfA"); err != nil {
		t.Fatal(err)
	}
	if err := b.setPhase(b.ctx(), "o", "OfB"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "an installation to stop publishing", func() bool {
		x, _ := a.storedView("o")
		y, _ := b.storedView("o")
		return meta.IsStatusConditionTrue(x.Status.Conditions, mapping.ConditionStatusContested) ||
			meta.IsStatusConditionTrue(y.Status.Conditions, mapping.ConditionStatusContested)
	})
	commits := -1
	eventually(t, "the commits to stop", func() bool {
		was := commits
		commits = one.repo.commits()
		time.Sleep(300 * time.Millisecond)
		return was == commits
	})
	if commits > 4*contestLimit {
		t.Errorf("got %d commits, want at most 4*contestLimit", commits)
	}
	if x, _ := a.storedView("o"); x.Status.Phase != "OfA" {
		t.Errorf("A's phase = %q, want OfA", x.Status.Phase)
	}
	// When the object's status changes, the publisher writes it to the record again.
	if err := a.setPhase(a.ctx(), "o", "NewOfA"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the changed status in the record", func() bool {
		for _, c := range one.repo.history() {
			status, _ := decodeRecord(c.bytes)["status"].(map[string]any)
			if status["phase"] == "NewOfA" {
				return true
			}
		}
		return false
	})
}

// Only one replica publishes. When it stops, another replica takes over.
func TestPublisherIsElected(t *testing.T) {
	w := newWorld(t)
	ctx, cancel := context.WithCancel(t.Context())
	a := w.prepareLive("A")
	a.hub.SetRepo(MountedRepo{Workspace: w.ws, Name: testRepo, Repo: w.repo, Source: a.src, Default: true, Access: AccessReadWrite})
	a.hub.SetMountsLoaded()
	stopped := make(chan error, 1)
	go func() { stopped <- a.hub.Run(ctx) }()
	if _, err := a.create(a.ctx(), aWidget("o", "base")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "A to publish", func() bool { return a.inSync("o", "") })
	b := w.live("B")
	if err := b.setPhase(b.ctx(), "o", "One"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "A to publish the status that B stored", func() bool { return b.inSync("o", "One") })
	if puts := w.repo.count("put"); puts != 2 {
		t.Errorf("%d puts, want 2: the creation and one status", puts)
	}
	cancel()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	if err := b.setPhase(b.ctx(), "o", "Two"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "B to publish", func() bool { return b.inSync("o", "Two") })
}

// If the publisher is stopped during a write, it finishes that write and leaves no write intent in
// etcd.
func TestStoppingPublisherFinishesItsWrite(t *testing.T) {
	w := newWorld(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	a := w.prepareLive("A")
	a.gates = newGates()
	a.hub.failpoint = a.gates.step
	a.hub.SetRepo(MountedRepo{Workspace: w.ws, Name: testRepo, Repo: w.repo, Source: a.src, Default: true, Access: AccessReadWrite})
	a.hub.SetMountsLoaded()
	stopped := make(chan error, 1)
	go func() { stopped <- a.hub.Run(ctx) }()
	if _, err := a.create(a.ctx(), aWidget("o", "base")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "A to publish", func() bool { return a.inSync("o", "") })
	gate := a.gates.stop("update.before-intent")
	if err := a.setPhase(a.ctx(), "o", "One"); err != nil {
		t.Fatal(err)
	}
	gate.reached(t)
	cancel()
	gate.release()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	if left := w.keysBelow("intents"); len(left) > 0 || !a.inSync("o", "One") {
		t.Errorf("after stopping, the record has the phase %q and the intents are %v, want One and no intents", a.phaseIn("o"), left)
	}
}
