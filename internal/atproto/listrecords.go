package atproto

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxPage is the maximum page size of listRecords.
	maxPage = 100
	// maxPageFootprint limits the memory of the decoded records of a page, apart from its last record.
	maxPageFootprint = 8 << 20
)

// ListRecords implements Repo. A limit that is 0 or greater than 100 is treated as 100.
func (c *Client) ListRecords(ctx context.Context, collection, cursor string, limit int) ([]ListedRecord, string, error) {
	if err := checkCollection(collection); err != nil {
		return nil, "", err
	}
	if limit <= 0 || limit > maxPage {
		limit = maxPage
	}
	for {
		records, next, err := c.listPage(ctx, collection, cursor, limit)
		if limit == 1 || !errors.Is(err, errOversized) {
			return records, next, err
		}
		limit = max(1, limit/4)
	}
}

// listPage reads one page. It returns errOversized if that page needs too much memory.
func (c *Client) listPage(ctx context.Context, collection, cursor string, limit int) ([]ListedRecord, string, error) {
	params := url.Values{"repo": {c.cfg.DID}, "collection": {collection}, "limit": {strconv.Itoa(limit)}}
	if cursor != "" {
		params.Set("cursor", cursor)
	}
	var out struct {
		Cursor string `json:"cursor"`
		// The decoder skips the elements that do not fit into an array, whereas it would grow a slice.
		Records [10 * maxPage]*recordOutput `json:"records"`
	}
	err := c.rpc.call(ctx, &call{method: "com.atproto.repo.listRecords", params: params, did: c.cfg.DID, out: &out})
	if errors.Is(err, errNotLocated) {
		if why := c.checkRepoStatus(ctx); why != nil {
			err = why
		} else {
			err = fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	if err != nil {
		return nil, "", fmt.Errorf("list %s: %w", collection, err)
	}
	page := slices.DeleteFunc(out.Records[:], func(r *recordOutput) bool { return r == nil })
	records, footprint := make([]ListedRecord, 0, len(page)), 0
	for _, r := range page {
		if footprint > maxPageFootprint || len(page) == len(out.Records) {
			return nil, "", fmt.Errorf("list %s: %w", collection, errOversized)
		}
		rec, err := c.listed(ctx, collection, *r)
		if errors.Is(err, ErrRecordNotFound) {
			continue // the record was deleted after the page was built
		}
		if err != nil {
			return nil, "", fmt.Errorf("list %s: %w", collection, err)
		}
		records, footprint = append(records, rec), footprint+Footprint(rec.Value)
	}
	// The reference PDS returns a cursor even with the last page, so a cursor does not prove that
	// more records follow. Treat an empty page as the end of the list.
	if len(page) == 0 {
		out.Cursor = ""
	}
	if out.Cursor != "" && out.Cursor == cursor {
		return nil, "", fmt.Errorf("list %s at %s: %w: the cursor does not advance", collection, c.cfg.PDS, ErrBadData)
	}
	return records, out.Cursor, nil
}

// listed validates and decodes one record of a page.
func (c *Client) listed(ctx context.Context, collection string, r recordOutput) (ListedRecord, error) {
	rkey, ok := strings.CutPrefix(r.URI, "at://"+c.cfg.DID+"/"+collection+"/")
	key := Key{Collection: collection, RKey: rkey}
	if !ok || checkKey(key) != nil {
		return ListedRecord{}, fmt.Errorf("%w: record %s in the list of %s", ErrBadData, loggable(r.URI), c.cfg.DID)
	}
	if rec, ok := decodeJSON(r); ok {
		return ListedRecord{RKey: rkey, Record: *rec}, nil
	}
	rec, err := c.getProven(ctx, key)
	if err != nil {
		return ListedRecord{}, err
	}
	return ListedRecord{RKey: rkey, Record: *rec}, nil
}
