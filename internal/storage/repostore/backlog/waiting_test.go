package backlog

import (
	"fmt"
	"slices"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

func recordNamed(name string) atproto.Key { return atproto.Key{Collection: "c", RKey: name} }

// What an ingest learns while a comparison is under way stands against what the
// comparison had read before; and only so many are remembered by name.
func TestBeyond(t *testing.T) {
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
		t.Errorf("%v, want %v", got, want)
	}
	if b.keys[recordNamed("new")] != 7 {
		t.Error("its size is forgotten")
	}
	if got := b.First(2); !slices.Equal(got, keys("found", "kept")) {
		t.Errorf("the first two: %v", got)
	}
	b = Waiting{}
	for i := range WaitingBound + 5 {
		b.Add(recordNamed(fmt.Sprint("r", i)), 0)
	}
	if len(b.keys) != WaitingBound || b.more != 5 {
		t.Errorf("%d by name and %d more", len(b.keys), b.more)
	}
}
