package console

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/undelete"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// batchDelay is how long the hub collects events before it updates the rows.
	batchDelay = 15 * time.Millisecond
	// tickInterval is the interval at which the hub checks the connection and updates the Hosting screen.
	tickInterval = 500 * time.Millisecond
	// listGrace is how long a list may take before the data counts as stale.
	listGrace = 2 * time.Second
	// sleepThreshold is the pause after which the hub distrusts its connections.
	sleepThreshold = 5 * time.Second
	// maxDeleted limits the deleted deployments that the hub remembers.
	maxDeleted = 100
)

var (
	// guestKinds lists the kinds from which the rows are computed.
	guestKinds = []*client.Kind{client.Infras, client.EphemeralInfras, client.ComputeContracts}
	// followedKinds lists all kinds that the hub mirrors.
	followedKinds = slices.Concat(guestKinds, []*client.Kind{client.AtprotoRepos, client.ComputeOffers, client.ManagedDeployments})
)

// source is the state of the list and the watch of one kind.
type source struct {
	// answered is true once a list has ended. err is the error of the latest list.
	answered bool
	err      error
	// listingSince is the start of the current list. It is zero during a watch.
	listingSince time.Time
}

// subscriber is a connected page. Its changes accumulate while the page is slow.
type subscriber struct {
	keys sets.Set[string]
	wake chan struct{}
	// status and hosting are the values that the page has.
	status  *Status
	hosting *Hosting
}

// hub mirrors the API's objects, and turns them into rows. A change recomputes only the rows of the
// deployment that it affects.
type hub struct {
	*Options
	// The channels signal new events, accounts without a handle, and guests that have ended.
	changed, unknown, ended chan struct{}

	mu          sync.Mutex
	sources     map[*client.Kind]*source
	deployments map[client.Target]*client.Deployment
	contracts   map[string]*v1alpha1.ComputeContract
	repos       map[string]*v1alpha1.AtprotoRepo
	offers      map[string]*hosting.ComputeOffer
	hosted      map[string]*hosting.ManagedDeployment
	// probeErr is nil if the API servers have answered the latest probe.
	probeErr error
	// handles has an entry for each account that the page has shown. The entry is empty until a lookup succeeds.
	handles map[string]string
	kept    []undelete.KeptDisk
	// key is the last known state of the recovery key.
	key problem.KeyState
	// deleted contains the last deleted deployments, because a kept disk does not name a private deployment.
	deleted []*client.Deployment
	// dirty contains the deployment names whose rows are outdated. epoch counts the changes that
	// affect a guest's overview without changing its objects.
	dirty        sets.Set[string]
	epoch        int
	hostingDirty bool
	// owners maps the name of a ComputeContract to the name of its deployment.
	owners map[string]string
	// keys contains the keys of the rows for each deployment name.
	keys map[string][]string
	rows map[string]GuestRow
	// problems, notes and keptTable were computed at problemsAt. problemsDirty is true if an object has changed since then.
	problems, notes []Problem
	keptTable       Table
	problemsAt      time.Time
	problemsDirty   bool
	// status and hosting are replaced, and never modified.
	status      *Status
	hosting     *Hosting
	subscribers sets.Set[*subscriber]
}

func newHub(o *Options) *hub {
	h := &hub{
		Options: o, changed: make(chan struct{}, 1), unknown: make(chan struct{}, 1), ended: make(chan struct{}, 1),
		sources: map[*client.Kind]*source{}, deployments: map[client.Target]*client.Deployment{}, contracts: map[string]*v1alpha1.ComputeContract{},
		repos: map[string]*v1alpha1.AtprotoRepo{}, offers: map[string]*hosting.ComputeOffer{}, hosted: map[string]*hosting.ManagedDeployment{},
		handles: map[string]string{}, dirty: sets.New[string](), owners: map[string]string{}, keys: map[string][]string{},
		rows: map[string]GuestRow{}, subscribers: sets.New[*subscriber](),
	}
	for _, k := range followedKinds {
		h.sources[k] = &source{}
	}
	h.status, h.hosting = h.newStatus(), h.newHosting()
	return h
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run keeps the rows current until ctx is canceled.
func (h *hub) run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { h.probeServers(ctx) })
	tasks.Go(func() { h.findHandles(ctx) })
	tasks.Go(func() { h.findKeptDisks(ctx) })
	tasks.Go(func() { h.findKeyState(ctx) })
	for ctx.Err() == nil {
		h.follow(ctx)
	}
}

// follow watches all kinds until ctx is canceled or the machine has slept. After a sleep, a
// connection can be dead without an error.
func (h *hub) follow(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var watches sync.WaitGroup
	defer watches.Wait()
	defer cancel()
	for k := range h.sources {
		c := h.Client
		if k == client.ComputeContracts {
			c = h.Contracts
		}
		watches.Go(func() { c.Follow(ctx, k, h) })
	}
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for last := h.Clock.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-h.changed:
			time.Sleep(batchDelay)
			h.publish(false)
		case <-ticker.C:
			now := h.Clock.Now()
			if awake.Elapsed(last, now) > sleepThreshold {
				return
			}
			last = now
			h.publish(true)
		}
	}
}

// Listing implements client.Follower.
func (h *hub) Listing(k *client.Kind) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sources[k].listingSince = time.Now()
}

// Listed implements client.Follower. After an outage, the hub keeps the last known objects.
func (h *hub) Listed(k *client.Kind, objects []runtime.Object, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer signal(h.changed)
	*h.sources[k], h.hostingDirty = source{answered: true, err: err}, true
	h.problemsAt = time.Time{}
	if isOutage(k, err) {
		return
	}
	switch k {
	case client.ComputeContracts:
		clear(h.contracts)
		signal(h.ended) // The hub may have missed the end of a guest.
	case client.AtprotoRepos:
		clear(h.repos)
	case client.ComputeOffers:
		clear(h.offers)
	case client.ManagedDeployments:
		clear(h.hosted)
	default:
		maps.DeleteFunc(h.deployments, func(t client.Target, _ *client.Deployment) bool { return t.Kind == k })
	}
	if slices.Contains(guestKinds, k) {
		h.invalidate()
	}
	for _, obj := range objects {
		h.store(obj, false)
	}
}

// Changed implements client.Follower.
func (h *hub) Changed(_ *client.Kind, e watch.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.store(e.Object, e.Type == watch.Deleted)
	h.problemsDirty = true
	signal(h.changed)
}

func put[K comparable, V any](m map[K]V, key K, value V, deleted bool) {
	if m[key] = value; deleted {
		delete(m, key)
	}
}

func (h *hub) store(obj runtime.Object, deleted bool) {
	obj.(metav1.Object).SetManagedFields(nil)
	switch o := obj.(type) {
	case *v1alpha1.Infra, *v1alpha1.EphemeralInfra:
		d := view.AsDeployment(o)
		put(h.deployments, d.Target, d, deleted)
		h.dirty.Insert(d.Name)
		if deleted {
			h.deleted = append(h.deleted[max(0, len(h.deleted)+1-maxDeleted):], d)
		}
	case *v1alpha1.ComputeContract:
		if old := h.contracts[o.Name]; old != nil && (deleted || o.Status.Phase.Finished() != old.Status.Phase.Finished()) {
			signal(h.ended)
		}
		put(h.contracts, o.Name, o, deleted)
		if owner, known := h.owners[o.Name]; known {
			h.dirty.Insert(owner)
			put(h.owners, o.Name, owner, deleted)
		}
	case *v1alpha1.AtprotoRepo:
		put(h.repos, o.Name, o, deleted)
	case *hosting.ComputeOffer:
		put(h.offers, o.Name, o, deleted)
		h.hostingDirty = true
	case *hosting.ManagedDeployment:
		put(h.hosted, o.Name, o, deleted)
		h.hostingDirty = true
	}
}

// invalidate marks all rows as outdated.
func (h *hub) invalidate() {
	for name := range h.keys {
		h.dirty.Insert(name)
	}
	h.hostingDirty = true
}

// refresh makes the pages fetch the overviews of a deployment's guests again.
func (h *hub) refresh(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.epoch++
	h.dirty.Insert(name)
	signal(h.changed)
}

// publish recomputes what is outdated, and wakes the pages. The Hosting screen is sent as a whole,
// so only a tick updates it.
func (h *hub) publish(tick bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.updateProblems(tick) // It can mark rows as outdated.
	for name := range h.dirty {
		h.updateRows(name)
	}
	clear(h.dirty)
	if status := h.newStatus(); !reflect.DeepEqual(status, h.status) {
		h.status = status
	}
	if tick && h.hostingDirty {
		if screen := h.newHosting(); !reflect.DeepEqual(screen, h.hosting) {
			h.hosting = screen
		}
		h.hostingDirty = false
	}
	for s := range h.subscribers {
		if len(s.keys) > 0 || s.status != h.status || s.hosting != h.hosting {
			signal(s.wake)
		}
	}
}

// updateRows recomputes the rows of the Infra and the EphemeralInfra that have a name.
func (h *hub) updateRows(name string) {
	gone := sets.New(h.keys[name]...)
	var keys, changed []string
	for _, k := range []*client.Kind{client.Infras, client.EphemeralInfras} {
		d := h.deployments[client.Target{Kind: k, Name: name}]
		if d == nil {
			continue
		}
		for _, r := range slices.Concat(d.Status.Requests, d.Status.Replacements) {
			h.owners[r.ComputeContract] = name
		}
		for _, g := range h.guestsOf(d) {
			row := h.newRow(g)
			if keys = append(keys, row.Key); !reflect.DeepEqual(row, h.rows[row.Key]) {
				h.rows[row.Key], changed = row, append(changed, row.Key)
			}
			gone.Delete(row.Key)
		}
	}
	for key := range gone {
		delete(h.rows, key)
		changed = append(changed, key)
	}
	put(h.keys, name, keys, len(keys) == 0)
	for s := range h.subscribers {
		s.keys.Insert(changed...)
	}
}

// subscribe adds a page, whose first update contains all rows.
func (h *hub) subscribe() (s *subscriber, cancel func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s = &subscriber{keys: sets.KeySet(h.rows), wake: make(chan struct{}, 1)}
	h.subscribers.Insert(s)
	return s, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.subscribers.Delete(s)
	}
}

// next returns the changes that a page has not received yet.
func (h *hub) next(s *subscriber) *Update {
	h.mu.Lock()
	defer h.mu.Unlock()
	u := &Update{Reset: s.status == nil}
	for _, key := range sets.List(s.keys) {
		if row, exists := h.rows[key]; exists {
			u.Guests = append(u.Guests, row)
		} else {
			u.Removed = append(u.Removed, key)
		}
	}
	clear(s.keys)
	if s.status != h.status {
		s.status, u.Status = h.status, h.status
	}
	if s.hosting != h.hosting {
		s.hosting, u.Hosting = h.hosting, h.hosting
	}
	return u
}
