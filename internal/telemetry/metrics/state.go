package metrics

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// Repository is the state of a mounted repository at one moment.
type Repository struct {
	// Workspace and Name identify the AtprotoRepo.
	Workspace, Name string
	// Reachable is true if the PDS responded to the last call. Streaming is true if the event
	// source is connected.
	Reachable, Streaming bool
	// Lag is how long the views have been behind the repository's latest known commit. LagRevs is
	// the number of commits that they are behind.
	Lag     time.Duration
	LagRevs int
	// WritePoints is the number of points that the account can still spend at the PDS, under the
	// most restrictive rate limit. It is valid only if WritePointsKnown is true.
	WritePoints      int
	WritePointsKnown bool
}

// State is a snapshot of a process's storage.
type State struct {
	// Repositories contains the mounted repositories.
	Repositories []Repository
	// Waiting is the number of AtprotoRepos that can't be mounted yet.
	Waiting int
	// IntentsLive and IntentsExpired are the numbers of open intents at the last scan.
	IntentsLive, IntentsExpired int
	// Publishing is true if this replica publishes statuses. Unpublished is the number of objects
	// whose status is waiting to be published. OldestUnpublished is how long the oldest of those
	// statuses has waited.
	Publishing        bool
	Unpublished       int
	OldestUnpublished time.Duration
	// WritesQueued is the number of writes that are waiting for their turn.
	WritesQueued int
}

// Source returns the current State. It is called at each scrape and must not block.
type Source func() State

var sources struct {
	sync.Mutex
	next   int
	states sourceSet[Source]
	// Each function in certificates returns the expiry time of a serving certificate, or zero if
	// there is no certificate.
	certificates sourceSet[func() time.Time]
	databases    sourceSet[func() Database]
	sessions     sourceSet[func() []Session]
	workspaces   sourceSet[func() []Workspace]
	limits       sourceSet[map[string]float64] // workspace limits, by limit name
}

// sourceSet holds the sources of one type. It is guarded by the mutex in the sources variable.
type sourceSet[S any] struct{ of map[int]S }

// add registers a source until remove is called.
func (k *sourceSet[S]) add(source S) (remove func()) {
	sources.Lock()
	defer sources.Unlock()
	if k.of == nil {
		k.of = map[int]S{}
	}
	sources.next++
	id := sources.next
	k.of[id] = source
	return func() {
		sources.Lock()
		defer sources.Unlock()
		delete(k.of, id)
	}
}

// all returns the registered sources.
func (k *sourceSet[S]) all() []S {
	sources.Lock()
	defer sources.Unlock()
	return slices.Collect(maps.Values(k.of))
}

// AddSource adds a Source to the metrics until remove is called.
func AddSource(s Source) (remove func()) { return sources.states.add(s) }

// AddCertificate reports a serving certificate's expiry time in the metrics until remove is called.
// If there are several certificates, the earliest time is reported.
func AddCertificate(notAfter func() time.Time) (remove func()) {
	return sources.certificates.add(notAfter)
}

// certificateEnd returns the earliest expiry time of the serving certificates, or zero if there are
// none.
func certificateEnd() (end time.Time) {
	for _, f := range sources.certificates.all() {
		if t := f(); !t.IsZero() && (end.IsZero() || t.Before(end)) {
			end = t
		}
	}
	return end
}

// Database describes the size of the store in PostgreSQL. The zero value means that the size is
// unknown.
type Database struct {
	// Bytes is the size of the tables, including their indexes.
	Bytes int64
	// Rows and DeadRows are estimates of the live rows and of the deleted rows that await a vacuum.
	Rows, DeadRows int64
}

// AddDatabase adds a database's size to the metrics until remove is called.
func AddDatabase(usage func() Database) (remove func()) { return sources.databases.add(usage) }

// current merges the states of all sources. There are several sources only in tests. If more than
// one source reports the same repository, the worst values are used.
func current() (sum State, mounted int) {
	for _, s := range sources.states.all() {
		st := s()
		sum.Repositories = append(sum.Repositories, st.Repositories...)
		sum.Waiting += st.Waiting
		sum.IntentsLive += st.IntentsLive
		sum.IntentsExpired += st.IntentsExpired
		sum.Publishing = sum.Publishing || st.Publishing
		sum.Unpublished += st.Unpublished
		sum.WritesQueued += st.WritesQueued
		sum.OldestUnpublished = max(sum.OldestUnpublished, st.OldestUnpublished)
	}
	sum.Repositories, mounted = bounded(sum.Repositories)
	return sum, mounted
}
