package backlog

import (
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// WaitingBound is how many of the records without room are remembered by name, for
// each kind of a repository; of more the number is.
const WaitingBound = 10000

// Waiting are the records of a kind that have no object for want of room. A nil one is
// empty.
type Waiting struct {
	keys map[atproto.Key]int // how many bytes the object of each takes; 0: unknown
	more int                 // beside them
	// touched, where not nil, are the records that were added (true) or removed
	// while a comparison is under way: it has read them before.
	touched map[atproto.Key]bool
}

// Add a record, whose object takes size bytes; 0: unknown.
func (b *Waiting) Add(key atproto.Key, size int) {
	if b.touched != nil {
		b.touched[key] = true
	}
	_, there := b.keys[key]
	switch {
	case there:
		b.keys[key] = size
	case len(b.keys) >= WaitingBound:
		b.more++
	case b.keys == nil:
		b.keys = map[atproto.Key]int{key: size}
	default:
		b.keys[key] = size
	}
}

// Remove one that waits no more.
func (b *Waiting) Remove(key atproto.Key) {
	if b == nil {
		return
	}
	if b.touched != nil {
		b.touched[key] = false
	}
	delete(b.keys, key)
}

// Replace takes what a comparison has found, sorted, but for what is known better
// since it began.
func (b *Waiting) Replace(found []atproto.Key) {
	touched, known := b.touched, b.keys
	*b = Waiting{}
	for _, key := range found {
		if there, told := touched[key]; !told || there {
			b.Add(key, 0)
		}
	}
	for key, there := range touched {
		if there {
			b.Add(key, known[key])
		}
	}
}

// Begin says that a comparison begins.
func (b *Waiting) Begin() { b.touched = map[atproto.Key]bool{} }

// End says that it has ended.
func (b *Waiting) End() { b.touched = nil }

// OnlyUnnamed tells whether there are some of which none is known by name.
func (b *Waiting) OnlyUnnamed() bool { return b.Len() > 0 && len(b.keys) == 0 }

// TooLarge tells whether the object of one is larger than all that is free.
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

// First are the first n of them.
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

// TakeFitting are the first n of them for whose objects, as far as their sizes are known,
// there is room in free, which is taken. One that is too large keeps none waiting.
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

// Len is how many there are.
func (b *Waiting) Len() int {
	if b == nil {
		return 0
	}
	return len(b.keys) + b.more
}

// ByRKey is the order in which records get room.
func ByRKey(a, b atproto.Key) int { return strings.Compare(a.RKey, b.RKey) }

// Capacity is what a workspace has room for.
type Capacity struct {
	// Limited is false where there is no bound.
	Limited bool
	// Objects, and Bytes of them.
	Objects int
	Bytes   int64
}

// leastBytes is less than any object takes: what one of unknown size counts.
const leastBytes = 256

// Records is for how many records of unknown size there may be room.
func (s Capacity) Records() int { return int(min(int64(s.Objects), s.Bytes/leastBytes)) }

// take takes room for an object of size bytes; 0: unknown.
func (s *Capacity) take(size int) bool {
	need := max(int64(size), leastBytes)
	if s.Objects <= 0 || need > s.Bytes {
		return false
	}
	s.Objects--
	s.Bytes -= need
	return true
}
