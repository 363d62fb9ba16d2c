package requester

import "testing"

// What an informer tells is new unless it is the last write, whichever comes first: the
// informer's word or the answer.
func TestWritten(t *testing.T) {
	t.Parallel()
	k := Key{Workspace: "default", Name: "c"}
	for _, c := range []struct {
		name string
		// told before, during and after a write that makes version 5; "": nothing.
		before, during, after string
		fails                 bool
		// wakes are what looks at the contract again: the informer, and the write's end.
		wakes int
	}{
		{name: "told during the write", during: "5"},
		{name: "told after the write", after: "5"},
		{name: "somebody was first", before: "4", wakes: 1},
		{name: "somebody was first, and it is told late", during: "4", wakes: 1},
		{name: "somebody came after", during: "6", wakes: 1},
		{name: "somebody came later", during: "5", after: "6", wakes: 1},
		{name: "somebody was faster", during: "4", fails: true, wakes: 1},
		{name: "failed", fails: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w, wakes := newWriteTracker(), 0
			tell := func(version string) {
				if version != "" && w.isNew(k, version) {
					wakes++
				}
			}
			tell(c.before)
			w.begin(k)
			tell(c.during)
			version := "5"
			if c.fails {
				version = ""
			}
			if w.end(k, version) {
				wakes++
			}
			tell(c.after)
			if wakes != c.wakes {
				t.Errorf("looked at again %d times, want %d", wakes, c.wakes)
			}
			if w.is(k, "5") == c.fails || len(w.inFlight) > 0 {
				t.Errorf("remembers %t, under way %v", w.is(k, "5"), w.inFlight)
			}
		})
	}
}
