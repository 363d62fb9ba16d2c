package backlog

import (
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// WaitingBound is the maximum number of record keys that a Waiting stores. Further records are only
// counted.
const WaitingBound = 10000

// Waiting is a set of records of one kind. The records have no object yet, because a limit was
// reached. A nil Waiting is empty.
type Waiting struct {
	keys map[atproto.Key]int // the size of each record's object in bytes, or 0 if unknown
	more int                 // the number of records whose keys are not stored
	// touched holds the records that were added (true) or removed (false) during a resync. These
	// changes are newer than the list of records that the resync read. The map is nil if no resync
	// is running.
	touched map[atproto.Key]bool
}

// Add adds a record. size is the size of the record's object in bytes, or 0 if that is unknown.
func (b *Waiting) Add(key atproto.Key, size int) {
	if b.touched != nil {
		b.touched[key] = true
	}
	_, present := b.keys[key]
	switch {
	case present:
		b.keys[key] = size
	case len(b.keys) >= WaitingBound:
		b.more++
	case b.keys == nil:
		b.keys = map[atproto.Key]int{key: size}
	default:
		b.keys[key] = size
	}
}

// Remove removes a record that is no longer waiting.
func (b *Waiting) Remove(key atproto.Key) {
	if b == nil {
		return
	}
	if b.touched != nil {
		b.touched[key] = false
	}
	delete(b.keys, key)
}

// Replace sets the contents to the records that a resync found. Those records must be sorted. If
// Add or Remove has been called for a record since Begin, that call takes precedence.
func (b *Waiting) Replace(found []atproto.Key) {
	touched, known := b.touched, b.keys
	*b = Waiting{}
	for _, key := range found {
		if present, changed := touched[key]; !changed || present {
			b.Add(key, 0)
		}
	}
	for key, present := range touched {
		if present {
			b.Add(key, known[key])
		}
	}
}

// Begin is called when a resync starts.
func (b *Waiting) Begin() { b.touched = map[atproto.Key]bool{} }

// End is called when the resync has ended.
func (b *Waiting) End() { b.touched = nil }

// OnlyUnnamed reports whether records are waiting but none of their keys is stored.
func (b *Waiting) OnlyUnnamed() bool { return b.Len() > 0 && len(b.keys) == 0 }

// TooLarge reports whether any waiting record's object is larger than the free bytes.
func (b *Waiting) TooLarge(free Capacity) bool {
	if b == nil {
		return false
	}
	for _, size := range b.keys {
		if int64(size) > free.Bytes {
			return true
		}
	}
	return false
}

// First returns the first n waiting records, sorted by record key.
func (b *Waiting) First(n int) []atproto.Key {
	if b == nil {
		return nil
	}
	keys := make([]atproto.Key, 0, len(b.keys))
	for key := range b.keys {
		keys = append(keys, key)
	}
	slices.SortFunc(keys, ByRKey)
	return keys[:min(n, len(keys))]
}

// TakeFitting returns the first n records whose objects fit into the free capacity, and reduces
// that capacity accordingly. It skips records that are too large, so they do not block smaller
// ones.
func (b *Waiting) TakeFitting(n int, free *Capacity) (out []atproto.Key) {
	for _, key := range b.First(len(b.keys)) {
		if len(out) == n {
			break
		}
		if free.take(b.keys[key]) {
			out = append(out, key)
		}
	}
	return out
}

// Len returns the number of waiting records.
func (b *Waiting) Len() int {
	if b == nil {
		return 0
	}
	return len(b.keys) + b.more
}

// ByRKey compares records by their keys. Waiting records get capacity in this order.
func ByRKey(a, b atproto.Key) int { return strings.Compare(a.RKey, b.RKey) }

// Capacity is the free capacity of a workspace.
type Capacity struct {
	// Limited is false if the workspace has no quota.
	Limited bool
	// Objects is the number of objects that can be added, and Bytes is their maximum total size.
	Objects int
	Bytes   int64
}

// leastBytes is a lower bound on an object's size. It is the assumed size of an object whose size
// is unknown.
const leastBytes = 256

// Records returns the maximum number of records of unknown size that could fit.
func (s Capacity) Records() int { return int(min(int64(s.Objects), s.Bytes/leastBytes)) }

// take subtracts one object from the capacity, and reports whether the object fits. The argument
// size is in bytes, and is 0 if the object's size is unknown.
func (s *Capacity) take(size int) bool {
	need := max(int64(size), leastBytes)
	if s.Objects <= 0 || need > s.Bytes {
		return false
	}
	s.Objects--
	s.Bytes -= need
	return true
}
