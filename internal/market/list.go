package market

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// These constants limit one call of ListLimited, because another account's PDS can return pages
// forever.
const (
	listPageSize = 100
	maxListPages = 500
	maxListBytes = 64 << 20 // of memory
	listTimeout  = 2 * time.Minute
)

// ListLimited reads a collection of another account, and returns a map from record key to record.
// If the collection exceeds the limits, the map contains only the records that were read so far,
// and the second result is false.
func ListLimited(ctx context.Context, c *atproto.Client, collection string) (records map[string]*atproto.Record, complete bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	records = map[string]*atproto.Record{}
	cursor, size := "", 0
	for range maxListPages {
		page, next, err := c.ListRecords(ctx, collection, cursor, listPageSize)
		if err != nil {
			return nil, false, err
		}
		before := len(records)
		for _, r := range page {
			if size += len(r.RKey) + len(r.CID) + atproto.Footprint(r.Value); size > maxListBytes {
				return records, false, nil
			}
			records[r.RKey] = &r.Record
		}
		if cursor = next; cursor == "" || len(page) == 0 {
			return records, true, nil
		}
		if len(records) == before {
			break // the page contained no new records
		}
	}
	return records, false, nil
}
