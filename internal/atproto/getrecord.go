package atproto

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
)

// recordOutput is the response of com.atproto.repo.getRecord, and one item in the response of
// listRecords.
type recordOutput struct {
	URI   string          `json:"uri"`
	CID   string          `json:"cid"`
	Value json.RawMessage `json:"value"`
}

// GetRecord implements Repo.
//
// The JSON form of a record loses values that are outside the data model, such as floats and
// integers above 2^53. If the JSON does not match the CID in the response, GetRecord reads the
// record's exact bytes from its proof.
func (c *Client) GetRecord(ctx context.Context, key Key) (*Record, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	rec, err := c.getJSON(ctx, key)
	// Read the record's proof in two cases. If the JSON is inexact, the proof has the exact bytes.
	// If the error is errNotLocated, the proof shows whether the record exists. Older PDSes return
	// that error for a missing record.
	if errors.Is(err, errNotLocated) || errors.Is(err, errInexact) {
		return c.getProven(ctx, key)
	}
	return rec, err
}

// errInexact means that a record's JSON does not match its CID.
var errInexact = fmt.Errorf("%w: the record does not match its CID", ErrBadData)

// getJSON calls com.atproto.repo.getRecord. If the PDS cannot locate the record, getJSON checks the
// repository's state. A missing or inactive repository results in a more specific error. The result
// is therefore errNotLocated only if the repository is active.
func (c *Client) getJSON(ctx context.Context, key Key) (*Record, error) {
	var out recordOutput
	err := c.rpc.call(ctx, &call{
		method: "com.atproto.repo.getRecord",
		params: url.Values{"repo": {c.cfg.DID}, "collection": {key.Collection}, "rkey": {key.RKey}},
		did:    c.cfg.DID, out: &out,
	})
	if errors.Is(err, errNotLocated) {
		err = cmp.Or(c.checkRepoStatus(ctx), err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key.Path(), err)
	}
	if rec, ok := decodeJSON(out); ok {
		return rec, nil
	}
	return nil, fmt.Errorf("%s: %w", key.Path(), errInexact)
}

// getProven implements GetRecord with ProveRecord.
func (c *Client) getProven(ctx context.Context, key Key) (*Record, error) {
	rec, _, err := c.ProveRecord(ctx, key)
	if err != nil {
		return nil, err
	}
	if rec == nil {
		return nil, fmt.Errorf("%s at %s: %w", key.Path(), c.cfg.PDS, ErrRecordNotFound)
	}
	return rec, nil
}
