package devpds

import (
	"fmt"
	"testing"

	"github.com/bluesky-social/indigo/atproto/repo/mst"
	"github.com/ipfs/go-cid"
)

// TestEmptiedRepository deletes the only record of a repository, and then writes a new record. The
// resulting Merkle search tree must equal a tree that is built from the new record alone. The test
// repeats these steps with deleted keys of different heights.
func TestEmptiedRepository(t *testing.T) {
	for _, reopened := range []bool{false, true} {
		dir := t.TempDir()
		s, c := onDisk(t, dir)
		for height := range 4 {
			high, low := keyOfHeight(height), keyOfHeight(0)
			c.put(high, object{"x": 1}).want(t, 200, "")
			c.remove(high).want(t, 200, "")
			if reopened {
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				s, c = onDisk(t, dir)
			}
			put := c.put(low, object{"x": 2}).want(t, 200, "")
			value, err := cid.Decode(put.text("cid"))
			if err != nil {
				t.Fatal(err)
			}
			tree, err := mst.LoadTreeFromMap(map[string]cid.Cid{pathOf(collection, low): value})
			if err != nil {
				t.Fatal(err)
			}
			want, err := tree.RootCID()
			if err != nil {
				t.Fatal(err)
			}
			if got := s.repository(c.did).Current().Data; got != *want {
				t.Errorf("after a key of height %d (reopened %v): tree %s, want %s", height, reopened, got, want)
			}
			c.remove(low).want(t, 200, "")
		}
	}
}

// onDisk opens a server on a directory.
func onDisk(t *testing.T, dir string) (*Server, *caller) {
	t.Helper()
	s := open(t, Config{Dir: dir, ListenAddr: "-", PublicURL: "http://pds.test"})
	return s, (&caller{t: t, h: s.Handler(), base: s.URL()}).login(s.Accounts()[0])
}

// keyOfHeight returns a record key that has the given height in a Merkle search tree.
func keyOfHeight(height int) string {
	for i := 0; ; i++ {
		if rkey := fmt.Sprint("r", i); mst.HeightForKey([]byte(pathOf(collection, rkey))) == height {
			return rkey
		}
	}
}
