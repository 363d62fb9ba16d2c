package quota

import (
	"context"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// Config configures a Tracker.
type Config struct {
	// Etcd is the client whose keys are watched.
	Etcd *clientv3.Client
	// Prefix is the prefix of all the server's keys in etcd.
	Prefix string
	// Views lists the resources whose objects are stored below <Prefix>/views.
	Views []string
	// Limits applies to every workspace except Exempt.
	Limits Limits
	// Exempt is the workspace that has no quota.
	Exempt string
	// Clock defaults to the real clock.
	Clock clock.WithTicker
}

// Tracker counts the objects of all workspaces.
type Tracker struct {
	etcd   *clientv3.Client
	prefix string
	limits Limits
	exempt string
	clock  clock.WithTicker

	mu       sync.Mutex                // guards the fields below and their contents
	resource map[string]*trackedPrefix // by resource
	places   []*trackedPrefix
	accounts map[string]*account // by workspace
	unknown  []*Reservation      // reservations completed by Unknown, in order of expiry
	moved    chan struct{}       // closed and replaced whenever the tracker advances

	intents *trackedPrefix // nil if no resource has views
	// deletions lists the recent deletions of views in order. deletedAt maps each object to the
	// revision of its last deletion.
	deletions []deletedView
	deletedAt map[objectKey]int64
}

// contentKind describes what is stored under a prefix.
type contentKind int

const (
	holdsObjects contentKind = iota
	holdsIntents             // at most one for each object
	holdsRemains             // tombstones of dropped intents, possibly several for each object
)

// trackedPrefix is an etcd prefix that the tracker watches. Each key under the prefix has the form
// <cut><resource>/<workspace>/<name>…, where <cut> is the field below.
type trackedPrefix struct {
	prefix, cut string
	holds       contentKind
	of          *trackedPrefix // for intents, the prefix of their objects
	revision    int64          // last revision counted, or 0 before the first list
	settling    []*Reservation
}

// New returns a tracker that has counted nothing yet.
func New(c Config) *Tracker {
	prefix := path.Join("/", c.Prefix) + "/"
	t := &Tracker{
		etcd: c.Etcd, prefix: prefix, limits: c.Limits, exempt: c.Exempt, clock: c.Clock,
		resource: map[string]*trackedPrefix{}, accounts: map[string]*account{}, moved: make(chan struct{}),
		deletedAt: map[objectKey]int64{},
	}
	if t.clock == nil {
		t.clock = clock.RealClock{}
	}
	if len(c.Views) > 0 {
		views := &trackedPrefix{prefix: prefix + "views/", cut: prefix + "views/"}
		t.intents = &trackedPrefix{prefix: prefix + "intents/", cut: prefix + "intents/", holds: holdsIntents, of: views}
		t.places = append(t.places, views, t.intents,
			&trackedPrefix{prefix: prefix + "tombstones/", cut: prefix + "tombstones/", holds: holdsRemains})
		for _, r := range c.Views {
			t.resource[r] = views
		}
	}
	return t
}

// Add registers a resource to count, unless it is already registered. Call it before Run.
func (t *Tracker) Add(resource string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.resource[resource] == nil {
		p := &trackedPrefix{prefix: t.prefix + resource + "/", cut: t.prefix}
		t.places = append(t.places, p)
		t.resource[resource] = p
	}
}

func (t *Tracker) placeOf(resource string) *trackedPrefix {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.resource[resource]
}

// Run tracks usage until ctx is canceled.
func (t *Tracker) Run(ctx context.Context) error {
	defer metrics.AddWorkspaces(t.observe)()
	defer metrics.AddWorkspaceLimits(t.limits.Objects, t.limits.Bytes)()
	var wg sync.WaitGroup
	t.mu.Lock()
	for _, p := range t.places {
		wg.Go(func() { t.follow(ctx, p) })
	}
	t.mu.Unlock()
	wg.Wait()
	return nil
}

// followPause is the delay before a prefix is listed again after a failure.
const followPause = time.Second

// follow lists and watches one prefix. If the watch fails, follow lists the prefix again. The
// previous counts apply until the new list is complete.
func (t *Tracker) follow(ctx context.Context, p *trackedPrefix) {
	logged := false
	for ctx.Err() == nil {
		revision, err := t.list(ctx, p)
		if err == nil {
			logged = false
			err = t.watch(ctx, p, revision)
		}
		if ctx.Err() != nil {
			return
		}
		if !logged {
			klog.FromContext(ctx).Info("Recalculating workspace usage", "below", p.prefix, "err", err)
			logged = true
		}
		select {
		case <-ctx.Done():
		case <-t.clock.After(followPause):
		}
	}
}

// list counts all keys under a prefix at one revision, and returns that revision.
func (t *Tracker) list(ctx context.Context, p *trackedPrefix) (revision int64, err error) {
	const page = 500
	key, end := p.prefix, clientv3.GetPrefixRangeEnd(p.prefix)
	found := map[string]map[id]int{}
	names := map[string]string{} // interned resource names
	for {
		resp, err := t.etcd.Get(ctx, key, clientv3.WithRange(end), clientv3.WithLimit(page), clientv3.WithRev(revision))
		if err != nil {
			return 0, fmt.Errorf("read %s: %w", p.prefix, err)
		}
		if revision == 0 {
			revision = resp.Header.Revision
		}
		for _, kv := range resp.Kvs {
			ws, i, ok := p.parse(string(kv.Key), names)
			if !ok {
				continue
			}
			if found[ws] == nil {
				found[ws] = map[id]int{}
			}
			found[ws][i] = len(kv.Value)
		}
		if !resp.More {
			break
		}
		key = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for ws, a := range t.accounts {
		for i := range a.at(p) {
			if _, still := found[ws][i]; !still && (i.place == p || p.holds == holdsIntents) {
				a.set(p, i, -1)
			}
		}
		if found[ws] == nil {
			t.dropIdleLocked(ws)
		}
	}
	for ws, sizes := range found {
		a := t.accountLocked(ws)
		for i, size := range sizes {
			a.set(p, i, size)
		}
	}
	t.reachedLocked(p, revision)
	return revision, nil
}

// watch counts the changes after revision, until the watch fails.
func (t *Tracker) watch(ctx context.Context, p *trackedPrefix, revision int64) error {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	names := map[string]string{}
	for resp := range t.etcd.Watch(ctx, p.prefix, clientv3.WithPrefix(), clientv3.WithRev(revision+1)) {
		if err := resp.Err(); err != nil {
			return fmt.Errorf("watch %s: %w", p.prefix, err)
		}
		if len(resp.Events) > 0 {
			t.apply(p, resp.Events, names)
		}
	}
	return fmt.Errorf("watch %s: closed: %w", p.prefix, ctx.Err())
}

func (t *Tracker) apply(p *trackedPrefix, events []*clientv3.Event, names map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := p.revision
	for _, e := range events {
		last = max(last, e.Kv.ModRevision)
		ws, i, ok := p.parse(string(e.Kv.Key), names)
		if !ok {
			continue
		}
		size := len(e.Kv.Value)
		key := objectKey{ws, i}
		if e.Type == clientv3.EventTypeDelete || p == t.intents && e.Kv.ModRevision < t.deletedAt[key] {
			size = -1
		}
		a := t.accountLocked(ws)
		a.set(p, i, size)
		if size < 0 && t.intents != nil && p == t.intents.of {
			t.viewDeletedLocked(a, key, e.Kv.ModRevision)
		}
		t.dropIdleLocked(ws)
	}
	t.reachedLocked(p, last)
}

// reachedLocked notes that all changes under p have been counted up to the given revision. It drops
// the reservations that are no longer needed.
func (t *Tracker) reachedLocked(p *trackedPrefix, revision int64) {
	p.revision = max(p.revision, revision)
	var still []*Reservation
	for _, r := range p.settling {
		if r.revision > p.revision {
			still = append(still, r)
		} else {
			t.releaseLocked(r)
		}
	}
	p.settling = still
	for now := t.clock.Now(); len(t.unknown) > 0 && now.After(t.unknown[0].until); t.unknown = t.unknown[1:] {
		t.releaseLocked(t.unknown[0]) // Otherwise a workspace without further writes would keep the reservation forever.
	}
	t.forgetDeletionsLocked()
	close(t.moved)
	t.moved = make(chan struct{})
}

// Ready returns ErrNotReady if quotas are configured and the initial count has not finished.
func (t *Tracker) Ready() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.limits.any() && !t.readyLocked() {
		return ErrNotReady
	}
	return nil
}

// readyLocked reports whether the initial count has finished.
func (t *Tracker) readyLocked() bool {
	for _, p := range t.places {
		if p.revision == 0 {
			return false
		}
	}
	return true
}

func (t *Tracker) accountLocked(workspace string) *account {
	a := t.accounts[workspace]
	if a == nil {
		a = newAccount()
		t.accounts[workspace] = a
	}
	return a
}

func (t *Tracker) dropIdleLocked(workspace string) {
	if a := t.accounts[workspace]; a != nil && a.idle() {
		delete(t.accounts, workspace)
	}
}

// parse splits an etcd key into its parts. It copies the parts, because substrings would keep the
// whole key in memory. It interns the resource name in the given map.
func (p *trackedPrefix) parse(key string, names map[string]string) (workspace string, i id, ok bool) {
	parts := strings.SplitN(strings.TrimPrefix(key, p.cut), "/", 3)
	if len(parts) != 3 || p.holds != holdsRemains && strings.Contains(parts[2], "/") {
		return "", id{}, false
	}
	resource, known := names[parts[0]]
	if !known {
		resource = strings.Clone(parts[0])
		names[resource] = resource
	}
	at := p
	if p.holds == holdsIntents {
		at = p.of
	}
	return strings.Clone(parts[1]), id{at, resource, strings.Clone(parts[2])}, true
}

// observe returns each workspace's usage for the metrics.
func (t *Tracker) observe() []metrics.Workspace {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]metrics.Workspace, 0, len(t.accounts))
	for ws, a := range t.accounts {
		if len(a.sizes) > 0 || a.remainsBytes > 0 {
			out = append(out, metrics.Workspace{Name: ws, Objects: len(a.sizes), Bytes: a.bytes + a.remainsBytes})
		}
	}
	return out
}
