package repostore

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"golang.org/x/time/rate"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

// Anybody may own a followed account, so its records must fill neither the store nor the memory.
// Each replica enforces these limits for the records that it ingests.
const (
	// followedBytes limits the total size of the large records. A record that does not fit is treated as invalid.
	followedBytes = 16 << 20
	// A record up to smallRecord bytes always fits, because a collection limits the number of records.
	smallRecord = 8 << 10
	// followedRate limits the bytes that are written per second. etcd and the watch cache keep every
	// version of an object for minutes. Edits that arrive while an ingest waits are merged.
	followedRate = 128 << 10
)

var errOverAllowance = fmt.Errorf("the large records of a followed account can have %d MiB in total, and this one does not fit: "+
	"shorten or delete records that have more than %d KiB", followedBytes>>20, smallRecord>>10)

// allowance tracks how much of these limits a repository uses.
type allowance struct {
	writes *rate.Limiter

	mu    sync.Mutex // guards the fields below
	large map[atproto.Key]int
	total int
}

// followed reports whether the repository is neither the workspace's default nor one that it has credentials to write.
func (m *mount) followed() bool { return !m.Default && !m.published() }

// throttled reports whether an ingest is waiting for the rate limit.
func (m *mount) throttled() bool { return m.allowance.writes.TokensAt(m.hub.clock.Now()) < 0 }

// accept waits until a record may replace a view, which need not exist. It returns the record, or an
// unreadable one if the record does not fit.
func (m *mount) accept(ctx context.Context, key atproto.Key, rec *atproto.Record, old objectdb.View) (*atproto.Record, error) {
	if !m.followed() {
		return rec, nil
	}
	size := sizeOf(rec)
	if rec.Value != nil && !m.allowance.resize(key, size) {
		rec, size = &atproto.Record{CID: rec.CID, Unreadable: errOverAllowance}, 0
	}
	size = max(size, len(old.Data)+len(old.Stamp.Remainder)) // The object of an invalid record keeps its content.
	now := m.hub.clock.Now()
	turn := m.allowance.writes.ReserveN(now, size)
	if err := sleep.On(ctx, m.hub.clock, turn.DelayFrom(now)); err != nil {
		turn.CancelAt(m.hub.clock.Now())
		return nil, err
	}
	return rec, nil
}

// fits counts a record against the allowance, and reports whether that has succeeded.
func (m *mount) fits(key atproto.Key, rec *atproto.Record) bool {
	return !m.followed() || m.allowance.resize(key, sizeOf(rec))
}

func sizeOf(rec *atproto.Record) int {
	encoded, _ := json.Marshal(rec.Value) // Every value of the data model has a JSON form.
	return len(encoded)
}

// resize sets the size of a record, unless the record would grow beyond the allowance.
func (a *allowance) resize(key atproto.Key, size int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if growth := size - a.large[key]; size > smallRecord && growth > 0 && a.total+growth > followedBytes {
		return false
	}
	a.setLocked(key, size)
	return true
}

func (a *allowance) release(key atproto.Key) { a.resize(key, 0) }

// recount replaces the counted sizes with those of the views.
func (a *allowance) recount(shown shownViews) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.large, a.total = nil, 0
	for key, view := range shown {
		a.setLocked(key, view.Size)
	}
}

func (a *allowance) setLocked(key atproto.Key, size int) {
	a.total -= a.large[key]
	delete(a.large, key)
	if size > smallRecord {
		if a.large == nil {
			a.large = map[atproto.Key]int{}
		}
		a.large[key], a.total = size, a.total+size
	}
}
