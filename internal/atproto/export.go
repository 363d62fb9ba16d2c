package atproto

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Export implements Repo.
func (c *Client) Export(ctx context.Context, collections []string) (map[Key]EncodedRecord, Commit, error) {
	bounded, cancel := context.WithTimeout(ctx, c.cfg.ExportTimeout)
	defer cancel()
	t := c.newTree(collections, c.cfg.MaxExportBytes)
	t.withRecords = true
	if last := c.lastExport.Swap(nil); last != nil && slices.Equal(last.collections, t.collections) {
		t = last
	}
	selection, err := t.load(bounded)
	if err != nil && bounded.Err() != nil && ctx.Err() == nil {
		// A second export would time out too, so return ErrIncomplete. The caller then falls back
		// to ListRecords, where each page has its own timeout.
		err = fmt.Errorf("%w: not finished after %s", ErrIncomplete, c.cfg.ExportTimeout)
	}
	if errors.Is(err, errOversized) {
		err = fmt.Errorf("%w: the collections exceed the limit of %d bytes", ErrIncomplete, t.limit)
	}
	if err != nil {
		return nil, Commit{}, fmt.Errorf("export %s: %w", c.cfg.DID, err)
	}
	records := make(map[Key]EncodedRecord, len(selection.Records))
	for path, id := range selection.Records {
		data, err := t.blocks.Get(id)
		if err != nil {
			return nil, Commit{}, fmt.Errorf("export %s: %w", c.cfg.DID, badData(err))
		}
		records[keyOf(path)] = EncodedRecord{CID: id.String(), Data: data}
	}
	at := t.at
	// Most repositories are exported only once, at startup. If a repository is exported again, keep
	// its blocks. Later resyncs then download only the changes, and stay within the PDS's rate
	// limit.
	if c.exported.Swap(true) {
		t.prune(selection)
		c.lastExport.Store(t)
	}
	return records, at, nil
}

// keyOf is the inverse of Key.Path.
func keyOf(path string) Key {
	collection, rkey, _ := strings.Cut(path, "/")
	return Key{Collection: collection, RKey: rkey}
}
