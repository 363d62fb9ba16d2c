package quota

import (
	"maps"
	"time"
)

// account tracks the usage of one workspace.
type account struct {
	// sizes holds the size in bytes of each object's value in etcd.
	sizes map[id]int
	bytes int64
	// intents holds the size in bytes of each object's open intent. If the outcome of a create
	// request is unknown, only the intent exists until the PDS responds. An empty map is stored as
	// nil.
	intents map[id]int
	// remains holds the sizes of the tombstones that dropped intents have left behind. An empty map
	// is stored as nil. The field remainsBytes is the sum of those sizes.
	remains      map[id]int
	remainsBytes int64
	// pending holds this process's writes that the tracker may not have observed yet. Most
	// workspaces have none, so an empty map is stored as nil.
	pending map[*Reservation]bool
	// freed holds, for each prefix, the revision at which this process last deleted a key. The
	// tracker may not have observed that deletion yet. This delay must not cause a later create
	// request to be rejected.
	freed map[*trackedPrefix]int64
}

// id identifies an object within a workspace.
type id struct {
	place    *trackedPrefix
	resource string
	name     string
}

func newAccount() *account {
	return &account{sizes: map[id]int{}}
}

// set stores the size of an object, intent or tombstone under the prefix p. A negative size removes
// the stored size.
func (a *account) set(p *trackedPrefix, i id, size int) {
	switch p.holds {
	case holdsObjects:
		a.setObject(i, size)
	case holdsIntents:
		a.intents = put(a.intents, i, size)
	case holdsRemains:
		a.remainsBytes += int64(max(0, size) - a.remains[i])
		a.remains = put(a.remains, i, size)
	}
}

// at returns the map of sizes for the data under the prefix p: objects, intents or tombstones.
func (a *account) at(p *trackedPrefix) map[id]int {
	switch p.holds {
	case holdsIntents:
		return a.intents
	case holdsRemains:
		return a.remains
	default:
		return a.sizes
	}
}

// put stores a size in m. A negative size deletes the map entry instead. put returns nil if the map
// becomes empty.
func put(m map[id]int, i id, size int) map[id]int {
	if size >= 0 {
		if m == nil {
			m = map[id]int{}
		}
		m[i] = size
		return m
	}
	if delete(m, i); len(m) == 0 {
		return nil
	}
	return m
}

func (a *account) setObject(i id, size int) {
	a.bytes -= int64(a.sizes[i])
	if size < 0 {
		delete(a.sizes, i)
		return
	}
	a.bytes += int64(size)
	a.sizes[i] = size
}

// size returns an object's size, including committed writes that the tracker has not observed yet.
func (a *account) size(i id) int {
	size := a.sizes[i]
	for r := range a.pending {
		if r.id == i && r.revision != 0 {
			size = max(size, r.size)
		}
	}
	return size
}

func (a *account) hold(r *Reservation) {
	if a.pending == nil {
		a.pending = map[*Reservation]bool{}
	}
	a.pending[r] = true
}

// drop removes a pending reservation.
func (a *account) drop(r *Reservation) {
	if delete(a.pending, r); len(a.pending) == 0 {
		a.pending = nil
	}
}

// idle reports whether the account is empty and can be discarded.
func (a *account) idle() bool {
	return len(a.sizes) == 0 && len(a.pending) == 0 && a.intents == nil && a.remains == nil
}

// used returns the workspace's usage, including pending writes and intents. If one object has
// several pending writes or intents, only the largest one counts. It adds only the amount by which
// it exceeds the object's current size.
func (a *account) used(now time.Time) (objects int, bytes int64) {
	objects, bytes = len(a.sizes), a.bytes+a.remainsBytes
	coming := maps.Clone(a.intents)
	for r := range a.pending {
		if !r.until.IsZero() && now.After(r.until) {
			a.drop(r)
			continue
		}
		if coming == nil {
			coming = map[id]int{}
		}
		coming[r.id] = max(coming[r.id], r.size)
	}
	for i, size := range coming {
		stored, ok := a.sizes[i]
		if !ok {
			objects++
		}
		bytes += int64(max(0, size-stored))
	}
	return objects, bytes
}
