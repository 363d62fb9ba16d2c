package repostore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.opentelemetry.io/otel/trace"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/election"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/writequeue"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// HubConfig is what a Hub needs.
type HubConfig struct {
	// Etcd is used for transactions, beside the stock stores' own clients.
	Etcd *clientv3.Client
	// Prefix of everything that is kept in etcd.
	Prefix string
	// Clock; nil is the real one.
	Clock clock.WithTicker
	// Replica names this process in nonces and elections; it must be unique.
	Replica string
	// IntentTerm is how long a write's owner is waited for; 0 is 15 s. It must
	// outlast PutTimeout.
	IntentTerm time.Duration
	// PutTimeout bounds one write to the PDS; 0 is 10 s.
	PutTimeout time.Duration
	// EventWait is how long a barrier that is behind waits for the event source
	// before it compares the repository itself; 0 is 30 ms.
	EventWait time.Duration
	// LookRate is how many times a second, for each PDS host, one replica asks for
	// the head of a repository whose event source is quiet; 0 never does. It is for
	// a PDS of one's own: a hosted one counts every request.
	LookRate float64
	// PublishDelay is how long status changes of an object are collected before
	// they are put into its record; 0 is 500 ms.
	PublishDelay time.Duration
	// Tracer records what happens without a request; nil: nothing is.
	Tracer trace.TracerProvider
	// Quota bounds what records become objects in each workspace; nil: nothing does.
	Quota Quota
	// Safeguards protect guests from rollbacks and second installations. Nil disables them.
	Safeguards Safeguards
}

// Hub holds all repositories and all record-backed kinds of one process.
type Hub struct {
	db           *objectdb.DB
	clock        clock.WithTicker
	replica      string
	intentTerm   time.Duration
	putTimeout   time.Duration
	eventWait    time.Duration
	publishDelay time.Duration
	lookRate     float64
	room         Quota // nil: there is any
	safeguards   Safeguards
	epochs       atomic.Int64 // source of ExecutorState.Epoch

	remounted backlog.Remounted
	writes    writequeue.Queue
	updates   writequeue.Queue // orders the updates of each contended object; see update.awaitObject

	rounds sync.Map // workspaces whose expired intents are being settled

	// intents counts the open ones, as of the last sweep.
	intents     struct{ live, expired atomic.Int64 }
	unpublished backlog.Unpublished[item]

	nonces  atomic.Int64
	ticked  atomic.Int64 // unix nanoseconds of the last tick of Run
	running atomic.Bool
	// wasReady says that Ready has succeeded.
	wasReady atomic.Bool

	// failpoint, where set, is told each step by name and decides there: tests
	// stop, order or kill. It answers true where it did the waiting.
	failpoint func(point string) bool
	// keepContext, where set, is runContext: tests know their actors by the context.
	keepContext func(context.Context) context.Context

	// collecting makes one change of a collection come after the other, in the hub and
	// in its mount.
	collecting sync.Mutex

	mu     sync.RWMutex // guards what follows
	loaded bool         // SetMountsLoaded was called
	stores []*Store
	mounts map[string]map[string]*mount // workspace → name
	// defaults are the AtprotoRepos, mounted or not, that are to be their
	// workspace's default: see ExpectDefault.
	defaults map[string]map[string]bool
	// expected are the AtprotoRepos that can't be mounted yet: see ExpectRepo.
	expected map[string]map[string]ExpectedRepo
	// collections are what SetCollection has set, for repositories mounted or not.
	collections map[collectionKey]Collection
	base        context.Context // of the mounts' goroutines; set by Run
	wg          sync.WaitGroup
}

// NewHub returns a hub that serves nothing yet.
func NewHub(c HubConfig) *Hub {
	h := &Hub{
		clock: c.Clock, replica: c.Replica,
		intentTerm: c.IntentTerm, putTimeout: c.PutTimeout, eventWait: c.EventWait, publishDelay: c.PublishDelay, lookRate: c.LookRate,
		room: c.Quota, safeguards: c.Safeguards,
		mounts: map[string]map[string]*mount{}, defaults: map[string]map[string]bool{}, remounted: backlog.NewRemounted(),
	}
	if h.clock == nil {
		h.clock = clock.RealClock{}
	}
	defaultTo(&h.intentTerm, 15*time.Second)
	defaultTo(&h.putTimeout, 10*time.Second)
	defaultTo(&h.eventWait, 30*time.Millisecond)
	defaultTo(&h.publishDelay, 500*time.Millisecond)
	h.db = objectdb.New(objectdb.Config{
		Etcd: c.Etcd, Prefix: c.Prefix, Clock: h.clock, Tracer: c.Tracer, Term: h.intentTerm, PutTimeout: h.putTimeout, Step: h.step,
	})
	return h
}

func defaultTo(d *time.Duration, value time.Duration) {
	if *d == 0 {
		*d = value
	}
}

// step is a failpoint of tests, and does nothing else. It answers true where the test did the
// waiting that would come next.
func (h *Hub) step(point string) bool { return h.failpoint != nil && h.failpoint(point) }

// nonce names one write (I3).
func (h *Hub) nonce() string {
	return fmt.Sprintf("%s-%d-%d", h.replica, h.clock.Now().UnixNano(), h.nonces.Add(1))
}

func (h *Hub) addStore(s *Store) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stores = append(h.stores, s)
}

func (h *Hub) allStores() []*Store {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return slices.Clone(h.stores)
}

func (h *Hub) storeFor(collection string) *Store {
	for _, s := range h.allStores() {
		if s.mapper.Collection() == collection {
			return s
		}
	}
	return nil
}

// SetMountsLoaded tells that every repository that exists has been given to
// SetRepo. Before, no consistent read can be answered (I7).
func (h *Hub) SetMountsLoaded() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.loaded = true
}

// Run drives the repositories until ctx ends, and returns when all has stopped.
func (h *Hub) Run(ctx context.Context) error {
	if h.running.Swap(true) {
		return errors.New("the hub is already running")
	}
	h.mu.Lock()
	h.base = ctx
	for _, ws := range h.mounts {
		for _, m := range ws {
			h.startLocked(m)
		}
	}
	h.mu.Unlock()

	defer metrics.AddSource(h.observe)()
	h.wg.Go(func() { h.sweeping(ctx) })
	h.wg.Go(func() { h.wakingMounts(ctx) })
	h.wg.Go(func() { h.followIdentities(ctx) })
	h.wg.Go(func() { h.WhileElected(ctx, "publisher", h.publishing) })
	if h.lookRate > 0 {
		h.wg.Go(func() { h.WhileElected(ctx, "looker", h.looking) })
	}
	ticker := h.clock.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		h.ticked.Store(h.clock.Now().UnixNano())
		select {
		case <-ctx.Done():
			h.stopAll()
			h.wg.Wait()
			return nil
		case <-ticker.C():
		}
	}
}

// WhileElected runs f on one replica at a time, and again after it failed, until
// ctx ends.
func (h *Hub) WhileElected(ctx context.Context, name string, f func(context.Context) error) {
	election.Elector{Etcd: h.db.Etcd, Prefix: h.db.Keys.Prefix + "/elections", Name: h.replica, Clock: h.clock}.RunAsLeader(ctx, name, f)
}

func (h *Hub) stopAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, ws := range h.mounts {
		for _, m := range ws {
			m.stop()
		}
	}
}

// errStopping: the hub has ended, and so has what it runs.
var errStopping = errors.New("the server is stopping")

// spawn runs f, which a request has begun and others share, on a goroutine of the
// hub's: Run doesn't return before it has ended.
func (h *Hub) spawn(f func()) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	// Under the lock, as Run's last act before it waits takes it too.
	if h.base != nil && h.base.Err() != nil {
		return errStopping
	}
	h.wg.Go(f)
	return nil
}

// runContext is the context of such work: it ends with the hub and has the hub's
// values, the workspace, and of the request that caused it the trace alone.
func (h *Hub) runContext(caller context.Context, ws string) context.Context {
	if h.keepContext != nil {
		return h.keepContext(caller)
	}
	h.mu.RLock()
	ctx := h.base
	h.mu.RUnlock()
	if ctx == nil {
		ctx = context.Background()
	}
	return trace.ContextWithSpan(workspaces.With(ctx, ws), trace.SpanFromContext(caller))
}
