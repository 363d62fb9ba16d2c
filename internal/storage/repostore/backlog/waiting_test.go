package backlog

import (
	"fmt"
	"slices"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

func recordNamed(name string) atproto.Key { return atproto.Key{Collection: "c", RKey: name} }

// In this test, records are added to and removed from the waiting set during a resync. The resync's
// result is older, so it must not undo those changes. The set must also store at most WaitingBound
// keys.
func TestWaiting(t *testing.T) {
	keys := func(names ...string) []atproto.Key {
		var out []atproto.Key
		for _, n := range names {
			out = append(out, recordNamed(n))
		}
		return out
	}
	b := Waiting{}
	for _, key := range keys("stale", "served", "kept") {
		b.Add(key, 0)
	}
	b.Begin()
	b.Remove(recordNamed("served"))
	b.Add(recordNamed("new"), 7)
	b.Replace(keys("found", "kept", "served"))
	if got, want := b.First(10), keys("found", "kept", "new"); !slices.Equal(got, want) || b.touched != nil {
		t.Errorf("First(10) = %v, want %v", got, want)
	}
	if b.keys[recordNamed("new")] != 7 {
		t.Error("Replace lost the size of a record that was added during the resync")
	}
	if got := b.First(2); !slices.Equal(got, keys("found", "kept")) {
		t.Errorf("First(2) = %v, want found and kept", got)
	}
	b = Waiting{}
	for i := range WaitingBound + 5 {
		b.Add(recordNamed(fmt.Sprint("r", i)), 0)
	}
	if len(b.keys) != WaitingBound || b.more != 5 {
		t.Errorf("got %d stored keys and %d more, want WaitingBound and 5", len(b.keys), b.more)
	}
}
