package atproto

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// maxPage is the maximum page size of listRecords.
const maxPage = 100

// ListRecords implements Repo. A limit that is 0 or greater than 100 is treated as 100.
func (c *Client) ListRecords(ctx context.Context, collection, cursor string, limit int) ([]ListedRecord, string, error) {
	if err := checkCollection(collection); err != nil {
		return nil, "", err
	}
	if limit <= 0 || limit > maxPage {
		limit = maxPage
	}
	params := url.Values{"repo": {c.cfg.DID}, "collection": {collection}, "limit": {strconv.Itoa(limit)}}
	if cursor != "" {
		params.Set("cursor", cursor)
	}
	var out struct {
		Cursor  string         `json:"cursor"`
		Records []recordOutput `json:"records"`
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
	records := make([]ListedRecord, 0, len(out.Records))
	for _, r := range out.Records {
		rec, err := c.listed(ctx, collection, r)
		if errors.Is(err, ErrRecordNotFound) {
			continue // the record was deleted after the page was built
		}
		if err != nil {
			return nil, "", fmt.Errorf("list %s: %w", collection, err)
		}
		records = append(records, rec)
	}
	// The reference PDS returns a cursor even with the last page, so a cursor does not prove that
	// more records follow. Treat an empty page as the end of the list.
	if len(out.Records) == 0 {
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
