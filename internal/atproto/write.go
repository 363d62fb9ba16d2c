package atproto

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

// putRecordInput is the body of com.atproto.repo.putRecord. The field swapRecord can be absent,
// null or a CID. The indigo library has two types for this body, but neither can express all three
// forms. One type never sends a null, and the other type never omits the field.
type putRecordInput struct {
	Repo       string          `json:"repo"`
	Collection string          `json:"collection"`
	RKey       string          `json:"rkey"`
	Record     map[string]any  `json:"record"`
	SwapRecord json.RawMessage `json:"swapRecord,omitempty"`
	SwapCommit string          `json:"swapCommit,omitempty"`
	// Validate is always false. Otherwise a PDS may look the lexicon up through DNS, on a domain that is not ours.
	Validate bool `json:"validate"`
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

// swapJSON returns the value of swapRecord. It is absent for an unconditional write, null if the
// record must not exist, and otherwise the CID.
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

// maxCreateAttempts limits the attempts to create a record while other writes keep changing the
// repository.
const maxCreateAttempts = 10

// create creates a record on a PDS that ignores a null swapRecord. It proves that the record is
// absent at a commit, and then uses that commit as swapCommit.
func (c *Client) create(ctx context.Context, key Key, value map[string]any) (PutResult, error) {
	for range maxCreateAttempts {
		rec, at, err := c.ProveRecord(ctx, key)
		if err != nil {
			return PutResult{}, err
		}
		if rec != nil {
			if id, err := recordcid.Of(value); err == nil && id == rec.CID {
				return PutResult{CID: id}, nil // the reference PDS also accepts identical content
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
			err = c.detectSwapFailure(ctx, key, err, swap.CID, written)
		}
		return PutResult{}, c.writeError(ctx, "put", key, err)
	}
	if _, err := syntax.ParseCID(out.CID); err != nil {
		return PutResult{}, fmt.Errorf("put %s: %w: %w: %w", key.Path(), ErrUnknownOutcome, ErrBadData, err)
	}
	commit, err := c.checkWriteCommit(out.Commit)
	if err != nil {
		return PutResult{}, fmt.Errorf("put %s: %w", key.Path(), err)
	}
	if commit == nil && c.omitsCommit.Load() {
		return c.confirmPut(ctx, key, out.CID)
	}
	return PutResult{CID: out.CID, Commit: commit}, nil
}

// confirmPut handles a putRecord response that contains no commit. It reads the record's proof and
// returns the commit from that proof. That commit includes the write.
func (c *Client) confirmPut(ctx context.Context, key Key, id string) (PutResult, error) {
	rec, at, err := c.ProveRecord(ctx, key)
	if err != nil {
		return PutResult{}, fmt.Errorf("put %s: %w: %w", key.Path(), ErrUnknownOutcome, err)
	}
	if rec == nil || rec.CID != id { // another client has changed the record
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
		out:  &out, mayBeEmpty: true, // rsky returns no body.
	})
	if isPlainRefusal(err) {
		if _, absent := c.GetRecord(ctx, key); errors.Is(absent, ErrRecordNotFound) {
			return nil, nil // The reference PDS also accepts the deletion of an absent record.
		}
	}
	if err != nil {
		if !swap.Any {
			err = c.detectSwapFailure(ctx, key, err, swap.CID, "")
		}
		return nil, c.writeError(ctx, "delete", key, err)
	}
	commit, err := c.checkWriteCommit(out.Commit)
	if err != nil {
		return nil, fmt.Errorf("delete %s: %w", key.Path(), err)
	}
	return commit, nil
}

// isPlainRefusal reports whether a write got the status 400 without an XRPC error. millipds reports
// a failed swap in this way.
func isPlainRefusal(err error) bool {
	response, ok := errors.AsType[*XRPCError](err)
	return ok && response.Status == http.StatusBadRequest && response.Name == ""
}

// detectSwapFailure handles a PDS that reports a failed swap as an internal error or a plain refusal.
// It reads the record and compares the record's CID with the last two arguments. The argument "was" is
// the CID that the write expected, and "written" is the CID of the new value. If the record has
// changed, and this write cannot be the cause, the result is ErrInvalidSwap. Otherwise it is err.
func (c *Client) detectSwapFailure(ctx context.Context, key Key, err error, was, written string) error {
	refused := isPlainRefusal(err)
	if !refused && (!errors.Is(err, ErrUnknownOutcome) || !c.swapFailureIs5xx.Load()) {
		return err
	}
	is, rerr := c.GetRecord(ctx, key)
	switch {
	case errors.Is(rerr, ErrRecordNotFound):
		return fmt.Errorf("%w: there is no record: %w", ErrInvalidSwap, textError{err})
	case rerr != nil && refused:
		return rerr // The write may have been valid.
	case rerr != nil || is.CID == was || is.CID == written && !refused:
		return err
	}
	return fmt.Errorf("%w: record was at %s: %w", ErrInvalidSwap, is.CID, textError{err})
}

// textError keeps the message of an error but hides the error from errors.Is.
type textError struct{ error }

// checkWriteCommit validates the commit in the response to a write. An invalid commit yields
// ErrUnknownOutcome, because the repository's state is then unknown.
func (c *Client) checkWriteCommit(m *commitMeta) (*Commit, error) {
	if m == nil {
		return nil, nil
	}
	commit, err := c.checkCommit(m.CID, m.Rev)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return &commit, nil
}

// writeError adds context to the error of a write. If the error is errNotLocated, nothing was
// written. In that case, writeError looks up the actual cause and returns it instead.
func (c *Client) writeError(ctx context.Context, what string, key Key, err error) error {
	if errors.Is(err, errNotLocated) {
		if why := c.checkRepoStatus(ctx); why != nil {
			err = why
		} else {
			err = fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	return fmt.Errorf("%s %s: %w", what, key.Path(), err)
}
