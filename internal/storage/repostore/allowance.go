package repostore

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

// Anybody may own a followed account, so its records must fill neither the store nor the memory.
// Each replica enforces these limits for the records that it ingests. A size is that of the stored view.
const (
	// followedBytes limits the total size of the large views. A record that does not fit is invalid until there is room.
	followedBytes = 16 << 20
	// A view up to smallView bytes always fits, because a collection limits the number of views.
	smallView = 8 << 10
	// followedRate limits the bytes that are written per second. etcd and the watch cache keep every
	// version of an object for minutes. Edits that arrive while an ingest waits are merged.
	followedRate = 128 << 10
	// Once the large views exceed crowdedBytes, fewer records and views are held in memory at once.
	crowdedBytes = 2 << 20
)

var errOverAllowance = fmt.Errorf("the large objects of a followed account can have %d MiB in total, and this one does not fit: "+
	"shorten or delete its largest records", followedBytes>>20)

// allowance tracks how much of these limits a repository uses.
type allowance struct {
	writes *rate.Limiter

	mu    sync.Mutex // guards the fields below
	large map[atproto.Key]int
	total int
	// unfit has the size that each record needs that does not fit.
	unfit map[atproto.Key]int
}

func newAllowance() *allowance {
	return &allowance{writes: rate.NewLimiter(followedRate, 2*followedBytes), large: map[atproto.Key]int{}, unfit: map[atproto.Key]int{}}
}

// followed reports whether the repository is neither the workspace's default nor one that it has credentials to write.
func (m *mount) followed() bool { return !m.Default && !m.published() }

// throttledFor returns how long it takes until earlier writes are within the rate. The result can be negative.
func (m *mount) throttledFor() time.Duration {
	return time.Duration(-m.allowance.writes.TokensAt(m.hub.clock.Now()) / followedRate * float64(time.Second))
}

// atOnce returns how many records or views to handle together, given the number for ordinary ones.
// Ingesting a large record takes up to 15 times its size. The small records of such an account also wait longer.
func (a *allowance) atOnce(usual int) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.total > crowdedBytes {
		return max(1, usual/8)
	}
	return usual
}

// awaitAllowance waits until the repository may write a view. Call it before reading anything, which would be outdated afterwards.
func (m *mount) awaitAllowance(ctx context.Context) error {
	for wait := m.throttledFor(); wait > 0; wait = m.throttledFor() {
		if err := sleep.On(ctx, m.hub.clock, wait); err != nil {
			return err
		}
	}
	return nil
}

// withinAllowance builds the view of a record, and counts it against the allowance of a followed account.
// If the view does not fit, it builds the view of an unreadable record instead. The mount may be nil.
func (s *Store) withinAllowance(m *mount, rec *atproto.Record, build func(*atproto.Record) (runtime.Object, objectdb.Stamp, error)) (runtime.Object, objectdb.Stamp, error) {
	obj, st, err := build(rec)
	if err != nil || m == nil || !m.followed() {
		return obj, st, err
	}
	uri, _ := objectdb.ParseURI(st.URI)
	size, err := s.db.SizeOf(obj, st)
	if err == nil && !m.allowance.resize(uri.Key, size, st.Invalid != "") {
		if obj, st, err = build(&atproto.Record{CID: rec.CID, Unreadable: errOverAllowance}); err == nil {
			st.Unfit = size
			size, err = s.db.SizeOf(obj, st)
		}
	}
	m.allowance.writes.ReserveN(m.hub.clock.Now(), size)
	return obj, st, err
}

// resize sets the size of a view. Unless the change is forced, it refuses to grow beyond the allowance.
func (a *allowance) resize(key atproto.Key, size int, force bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !force && !a.fitsLocked(key, size) {
		a.unfit[key] = size
		return false
	}
	delete(a.unfit, key)
	a.total -= a.large[key]
	delete(a.large, key)
	if size > smallView {
		a.large[key], a.total = size, a.total+size
	}
	return true
}

func (a *allowance) fitsLocked(key atproto.Key, size int) bool {
	return size <= max(smallView, a.large[key]) || a.total-a.large[key]+size <= followedBytes
}

// release forgets a record that has no view.
func (a *allowance) release(key atproto.Key) { a.resize(key, 0, true) }

// fitting returns a record that did not fit, but fits now. It returns one at a time, because each uses up room.
func (a *allowance) fitting() (atproto.Key, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, size := range a.unfit {
		if a.fitsLocked(key, size) {
			return key, true
		}
	}
	return atproto.Key{}, false
}

// ingestFitting ingests the records for which there is room now.
func (m *mount) ingestFitting(ctx context.Context) error {
	for key, ok := m.allowance.fitting(); ok; key, ok = m.allowance.fitting() {
		if err := m.ingest(ctx, backlog.Task{Key: key}); err != nil {
			return err
		}
		m.allowance.forgetIfFitting(key) // The ingest had nothing to do, for example because the object is gone.
	}
	return nil
}

func (a *allowance) forgetIfFitting(key atproto.Key) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.fitsLocked(key, a.unfit[key]) {
		delete(a.unfit, key)
	}
}

// recount replaces the counted sizes with those of the views. Only a followed account has sizes.
func (a *allowance) recount(shown shownViews, followed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.large, a.unfit, a.total = map[atproto.Key]int{}, map[atproto.Key]int{}, 0
	for key, view := range shown {
		if followed && view.Size > smallView {
			a.large[key], a.total = view.Size, a.total+view.Size
		}
		if view.Unfit > 0 {
			a.unfit[key] = view.Unfit
		}
	}
}
