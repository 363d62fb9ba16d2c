package atproto

import (
	"context"
	"fmt"

	"github.com/ipfs/go-cid"
)

// maxIndexBytes limits the memory of an Index. It is enough for about 50,000 records.
const maxIndexBytes = 8 << 20

// Index detects which records have changed in a set of collections. It compares commits, and uses
// no event stream. If a commit changes only other collections, updating the Index usually costs one
// request of a few kilobytes. An Index is not safe for concurrent use.
type Index struct {
	tree    *tree
	records map[string]cid.Cid // by path
}

// Change is a record that differs between two commits.
type Change struct {
	Key
	// Before and After are the record's CIDs. Each is empty if the record did not exist.
	Before, After string
}

// NewIndex returns an empty index for the given collections. There must be at least one collection.
func (c *Client) NewIndex(collections []string) *Index {
	return &Index{tree: c.newTree(collections, maxIndexBytes)}
}

// Update reads the latest commit, and returns the changes since the last successful Update.
func (x *Index) Update(ctx context.Context) ([]Change, Commit, error) {
	t := x.tree
	selection, err := t.load(ctx)
	if err != nil {
		x.tree = t.client.newTree(t.collections, t.limit)
		return nil, Commit{}, fmt.Errorf("index %s: %w", t.client.cfg.DID, err)
	}
	t.prune(selection)
	var changes []Change
	for path, id := range selection.Records {
		switch before, ok := x.records[path]; {
		case !ok:
			changes = append(changes, Change{Key: keyOf(path), After: id.String()})
		case !before.Equals(id):
			changes = append(changes, Change{Key: keyOf(path), Before: before.String(), After: id.String()})
		}
	}
	for path, before := range x.records {
		if _, ok := selection.Records[path]; !ok {
			changes = append(changes, Change{Key: keyOf(path), Before: before.String()})
		}
	}
	x.records = selection.Records
	return changes, t.at, nil
}
