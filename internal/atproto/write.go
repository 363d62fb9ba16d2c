package atproto

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

// putRecordInput is the body of com.atproto.repo.putRecord. indigo's types can't
// express the three conditions of a write: one of them drops a null swapRecord
// (unconditional), the other always sends one (create only).
type putRecordInput struct {
	Repo       string          `json:"repo"`
	Collection string          `json:"collection"`
	RKey       string          `json:"rkey"`
	Record     map[string]any  `json:"record"`
	SwapRecord json.RawMessage `json:"swapRecord,omitempty"`
	SwapCommit string          `json:"swapCommit,omitempty"`
}

// deleteRecordInput is the body of com.atproto.repo.deleteRecord.
type deleteRecordInput struct {
	Repo       string          `json:"repo"`
	Collection string          `json:"collection"`
	RKey       string          `json:"rkey"`
	SwapRecord json.RawMessage `json:"swapRecord,omitempty"`
}

// commitMeta is com.atproto.repo.defs#commitMeta.
type commitMeta struct {
	CID string `json:"cid"`
	Rev string `json:"rev"`
}

// swapJSON: absent, null or a CID.
func (s Swap) swapJSON() (json.RawMessage, error) {
	if s.Any {
		return nil, nil
	}
	if s.CID == "" {
		return json.RawMessage("null"), nil
	}
	if _, err := syntax.ParseCID(s.CID); err != nil {
		return nil, fmt.Errorf("swap: %w: %w", ErrInvalidSwap, err)
	}
	return json.Marshal(s.CID)
}

// PutRecord implements Repo.
func (c *Client) PutRecord(ctx context.Context, key Key, value map[string]any, swap Swap) (PutResult, error) {
	if c.cfg.Auth == nil {
		return PutResult{}, c.noAuth()
	}
	if err := errors.Join(checkKey(key), CheckRecord(value)); err != nil {
		return PutResult{}, fmt.Errorf("put %s: %w", key.Path(), err)
	}
	if !swap.Any && swap.CID == "" && c.nullIgnored.Load() {
		return c.create(ctx, key, value)
	}
	return c.put(ctx, key, value, swap, "")
}

// creations bounds how often a record is created anew because its repository has changed.
const creations = 10

// create puts a record that must not exist where the PDS has no such condition: the repository
// must be as it was when the record was seen not to be there.
func (c *Client) create(ctx context.Context, key Key, value map[string]any) (PutResult, error) {
	for range creations {
		rec, at, err := c.ProveRecord(ctx, key)
		if err != nil {
			return PutResult{}, err
		}
		if rec != nil {
			if id, err := recordcid.Of(value); err == nil && id == rec.CID {
				return PutResult{CID: id}, nil // as where null is a condition
			}
			return PutResult{}, fmt.Errorf("put %s: %w: record was at %s", key.Path(), ErrInvalidSwap, rec.CID)
		}
		out, err := c.put(ctx, key, value, Swap{}, at.CID)
		if !errors.Is(err, ErrInvalidSwap) {
			return out, err
		}
	}
	return PutResult{}, fmt.Errorf("put %s: %w: the repository changes too fast", key.Path(), ErrUnavailable)
}

func (c *Client) put(ctx context.Context, key Key, value map[string]any, swap Swap, swapCommit string) (PutResult, error) {
	cond, err := swap.swapJSON()
	if err != nil {
		return PutResult{}, fmt.Errorf("put %s: %w", key.Path(), err)
	}
	var out struct {
		CID    string      `json:"cid"`
		Commit *commitMeta `json:"commit"`
	}
	err = c.rpc.call(ctx, &call{
		method: "com.atproto.repo.putRecord", post: true, write: true, did: c.cfg.DID, auth: c.cfg.Auth,
		body: putRecordInput{Repo: c.cfg.DID, Collection: key.Collection, RKey: key.RKey, Record: value, SwapRecord: cond, SwapCommit: swapCommit},
		out:  &out,
	})
	if err != nil {
		if written, cerr := recordcid.Of(value); cerr == nil && swapCommit+swap.CID != "" {
			err = c.refusal(ctx, key, err, swap.CID, written)
		}
		return PutResult{}, c.writeError(ctx, "put", key, err)
	}
	if _, err := syntax.ParseCID(out.CID); err != nil {
		return PutResult{}, fmt.Errorf("put %s: %w: %w: %w", key.Path(), ErrUnknownOutcome, ErrBadData, err)
	}
	commit, err := c.written(out.Commit)
	if err != nil {
		return PutResult{}, fmt.Errorf("put %s: %w", key.Path(), err)
	}
	if commit == nil && c.commitUntold.Load() {
		return c.seen(ctx, key, out.CID)
	}
	return PutResult{CID: out.CID, Commit: commit}, nil
}

// seen is a put at a PDS that doesn't tell its commit: the record is read at a later one.
func (c *Client) seen(ctx context.Context, key Key, id string) (PutResult, error) {
	rec, at, err := c.ProveRecord(ctx, key)
	if err != nil {
		return PutResult{}, fmt.Errorf("put %s: %w: %w", key.Path(), ErrUnknownOutcome, err)
	}
	if rec == nil || rec.CID != id { // somebody has written it since
		return PutResult{}, fmt.Errorf("put %s: %w: the record has changed since the write", key.Path(), ErrUnknownOutcome)
	}
	return PutResult{CID: id, Commit: &at}, nil
}

// DeleteRecord implements Repo.
func (c *Client) DeleteRecord(ctx context.Context, key Key, swap Swap) (*Commit, error) {
	if c.cfg.Auth == nil {
		return nil, c.noAuth()
	}
	if !swap.Any && swap.CID == "" {
		return nil, fmt.Errorf("delete %s: %w: a delete cannot require that the record does not exist", key.Path(), ErrInvalidSwap)
	}
	if err := checkKey(key); err != nil {
		return nil, fmt.Errorf("delete: %w", err)
	}
	cond, err := swap.swapJSON()
	if err != nil {
		return nil, fmt.Errorf("delete %s: %w", key.Path(), err)
	}
	var out struct {
		Commit *commitMeta `json:"commit"`
	}
	err = c.rpc.call(ctx, &call{
		method: "com.atproto.repo.deleteRecord", post: true, write: true, did: c.cfg.DID, auth: c.cfg.Auth,
		body: deleteRecordInput{Repo: c.cfg.DID, Collection: key.Collection, RKey: key.RKey, SwapRecord: cond},
		out:  &out,
	})
	if err != nil {
		if !swap.Any {
			err = c.refusal(ctx, key, err, swap.CID, "")
		}
		return nil, c.writeError(ctx, "delete", key, err)
	}
	commit, err := c.written(out.Commit)
	if err != nil {
		return nil, fmt.Errorf("delete %s: %w", key.Path(), err)
	}
	return commit, nil
}

// refusal is err, the answer to a write that depends on the CID was, or on the whole
// repository. Where the PDS doesn't say that a condition isn't met, the record does: it is
// neither what it had to be nor what was to be written.
func (c *Client) refusal(ctx context.Context, key Key, err error, was, written string) error {
	if !errors.Is(err, ErrUnknownOutcome) || !c.refusalUntold.Load() {
		return err
	}
	is, rerr := c.GetRecord(ctx, key)
	switch {
	case errors.Is(rerr, ErrRecordNotFound):
		return fmt.Errorf("%w: there is no record: %w", ErrInvalidSwap, textError{err})
	case rerr != nil || is.CID == was || is.CID == written:
		return err
	}
	return fmt.Errorf("%w: record was at %s: %w", ErrInvalidSwap, is.CID, textError{err})
}

// textError is an error that means nothing any more but its words.
type textError struct{ error }

// written checks the commit of a write that succeeded; a bad one leaves open
// which state the repository is in.
func (c *Client) written(m *commitMeta) (*Commit, error) {
	if m == nil {
		return nil, nil
	}
	commit, err := c.checkCommit(m.CID, m.Rev)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return &commit, nil
}

// writeError explains a write that could not find its repository: nothing was
// written then.
func (c *Client) writeError(ctx context.Context, what string, key Key, err error) error {
	if errors.Is(err, errNotLocated) {
		if why := c.explain(ctx); why != nil {
			err = why
		} else {
			err = fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	return fmt.Errorf("%s %s: %w", what, key.Path(), err)
}
