package carproof

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"socialweb.computer/infra-apiserver/internal/atproto/internal/cartest"
)

// FuzzCAR checks that Read and Walk never panic or hang, whatever the CAR file contains. Lookup and
// Select must find the same records as Walk.
func FuzzCAR(f *testing.F) {
	built := cartest.Repo{Records: records(20)}.Build(f)
	whole := built.CAR(f, nil)
	f.Add(whole)
	f.Add(whole[:len(whole)/2])
	f.Add(built.CAR(f, func(b cartest.Block) bool { return b.CID != built.Data }))
	f.Add(cartest.Repo{}.Build(f).CAR(f, nil))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		blocks, err := Read(bytes.NewReader(b))
		if err != nil {
			return
		}
		commit, err := blocks.Commit()
		if err != nil {
			return
		}
		seen := map[string]cid.Cid{}
		err = blocks.Walk(commit.Data, func(path string, c cid.Cid) error {
			seen[path] = c
			return nil
		})
		for path, c := range seen {
			if got, err := blocks.Lookup(commit.Data, path); err != nil || got == nil || *got != c {
				t.Errorf("Lookup(%s) = %v, %v; want the CID that Walk found", path, got, err)
			}
		}
		for path, c := range seen {
			collection, _, _ := strings.Cut(path, "/")
			if s, serr := blocks.Select(commit.Data, []string{collection}); err == nil && (serr != nil || s.Records[path] != c) {
				t.Errorf("Select of a whole tree did not find %s: %v", path, serr)
			}
		}
		if err == nil {
			if err := blocks.CheckPartial(commit.Data); err != nil {
				t.Errorf("CheckPartial rejected a complete, valid tree: %v", err)
			}
		}
	})
}
