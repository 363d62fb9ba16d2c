package atproto

import (
	"context"
	"fmt"
	"strings"
)

// Export implements Repo.
func (c *Client) Export(ctx context.Context, collections []string) (map[Key]Record, Commit, error) {
	bounded, cancel := context.WithTimeout(ctx, c.cfg.ExportTimeout)
	defer cancel()
	t := c.newTree(collections, c.cfg.MaxExportBytes)
	t.withRecords = true
	selection, err := t.load(bounded)
	if err != nil && bounded.Err() != nil && ctx.Err() == nil {
		// Another export would take as long, whereas a listing has a timeout for each page.
		err = fmt.Errorf("%w: not finished after %s", ErrIncomplete, c.cfg.ExportTimeout)
	}
	if err != nil {
		return nil, Commit{}, fmt.Errorf("export %s: %w", c.cfg.DID, err)
	}
	records := make(map[Key]Record, len(selection.Records))
	for path, id := range selection.Records {
		rec, err := record(t.blocks, id)
		if err != nil {
			return nil, Commit{}, fmt.Errorf("export %s: %w", c.cfg.DID, badData(err))
		}
		records[keyOf(path)] = *rec
	}
	return records, t.at, nil
}

// keyOf is the inverse of Key.Path.
func keyOf(path string) Key {
	collection, rkey, _ := strings.Cut(path, "/")
	return Key{Collection: collection, RKey: rkey}
}
