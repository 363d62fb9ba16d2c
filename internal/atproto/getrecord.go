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
// It reads the record from the repository's tree if repo.getRecord does not return it exactly:
//   - The JSON form loses values that are outside the data model, such as floats.
//   - A PDS passes repo.getRecord for an inactive account to an AppView, which may not know the
//     record. Only the tree shows that a record is absent.
//   - Some PDSes pass on the call for every absent record, and demand a token for that.
func (c *Client) GetRecord(ctx context.Context, key Key) (*Record, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	if ctx.Value(mayBeAbsentKey{}) != nil {
		rec, err := c.lookUp(ctx, key)
		if !errors.Is(err, ErrIncomplete) { // Concurrent writes do not disturb repo.getRecord.
			return rec, err
		}
	}
	rec, err := c.getJSON(ctx, key)
	switch {
	case errors.Is(err, errInexact):
		return c.getProven(ctx, key)
	case errors.Is(err, ErrRecordNotFound), errors.Is(err, errNotLocated), errors.Is(err, ErrUnauthorized):
		return c.lookUp(ctx, key)
	}
	return rec, err
}

type mayBeAbsentKey struct{}

// MayBeAbsent makes GetRecord begin with the repository's tree, which saves a request if the record is absent.
func MayBeAbsent(ctx context.Context) context.Context {
	return context.WithValue(ctx, mayBeAbsentKey{}, true)
}

// lookUp reads a record from its proof. Like repo.getRecord, it trusts the PDS instead of checking
// the signature, so it works without the account's DID document.
func (c *Client) lookUp(ctx context.Context, key Key) (*Record, error) {
	rec, _, err := c.readProof(ctx, key, unverifiedCommit)
	return c.orNotFound(key, rec, err)
}

func (c *Client) orNotFound(key Key, rec *Record, err error) (*Record, error) {
	if err == nil && rec == nil {
		return nil, fmt.Errorf("%s at %s: %w", key.Path(), c.cfg.PDS, ErrRecordNotFound)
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
	return c.orNotFound(key, rec, err)
}
