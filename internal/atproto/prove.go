package atproto

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/bluesky-social/indigo/atproto/repo"

	"socialweb.computer/infra-apiserver/internal/atproto/carproof"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

const (
	// maxProofBytes limits the size of a proof, which contains a commit, a path of tree nodes and
	// one record.
	maxProofBytes = 8 << 20
	// carAttempts is the maximum number of attempts to fetch a complete proof or export. The
	// reference PDS does not read from a consistent snapshot, so a response can lack blocks during
	// a concurrent write.
	carAttempts = 4
)

// ProveRecord implements Repo.
func (c *Client) ProveRecord(ctx context.Context, key Key) (*Record, Commit, error) {
	if err := checkKey(key); err != nil {
		return nil, Commit{}, err
	}
	return c.readProof(ctx, key, c.verifiedCommit)
}

// commitReader returns the commit at the root of a CAR.
type commitReader func(context.Context, *carproof.Blocks) (*repo.Commit, Commit, error)

// unverifiedCommit is a commitReader that does not check the signature.
func unverifiedCommit(_ context.Context, b *carproof.Blocks) (*repo.Commit, Commit, error) {
	commit, err := b.Commit()
	if err != nil {
		return nil, Commit{}, badData(err)
	}
	return commit, Commit{CID: b.Root().String(), Rev: commit.Rev}, nil
}

// readProof calls sync.getRecord. The record is nil if it is absent.
func (c *Client) readProof(ctx context.Context, key Key, readCommit commitReader) (*Record, Commit, error) {
	params := url.Values{"did": {c.cfg.DID}, "collection": {key.Collection}, "rkey": {key.RKey}}
	var rec *Record
	var at Commit
	err := c.fetchCAR(ctx, &call{method: "com.atproto.sync.getRecord", params: params, did: c.cfg.DID, limit: maxProofBytes},
		func(b *carproof.Blocks) (err error) {
			rec, at, err = prove(ctx, b, key, readCommit)
			return err
		})
	if errors.Is(err, ErrRecordNotFound) {
		return c.proveMissing(ctx, key)
	}
	if isInternalError(err) {
		// The error itself shows nothing. It stands unless the PDS also states that the record is absent.
		if found, head, err := c.proveMissing(ctx, key); err == nil && found == nil {
			return nil, head, nil
		}
	}
	if err != nil {
		if errors.Is(err, ErrIncomplete) {
			err = fmt.Errorf("%w: %w", ErrBadData, err)
		}
		return nil, Commit{}, fmt.Errorf("prove %s: %w", key.Path(), err)
	}
	return rec, at, nil
}

// isInternalError reports whether the PDS answered 500, as cocoon does for the proof of an absent record.
func isInternalError(err error) bool {
	response, ok := errors.AsType[*XRPCError](err)
	return ok && response.Status == http.StatusInternalServerError
}

// proveMissing handles a PDS that returns an error instead of a proof of absence. The caller
// needs a commit at which the record is absent, but the error names no commit. This method
// therefore reads the latest commit. It then reads the record again, because the record may have
// been created between the error and that commit.
func (c *Client) proveMissing(ctx context.Context, key Key) (*Record, Commit, error) {
	at, err := c.LatestCommit(ctx)
	if err != nil {
		return nil, Commit{}, fmt.Errorf("prove %s: %w", key.Path(), err)
	}
	switch rec, err := c.getJSON(ctx, key); {
	case errors.Is(err, ErrRecordNotFound), errors.Is(err, errNotLocated):
		return nil, at, nil
	case err != nil:
		return nil, Commit{}, fmt.Errorf("prove %s: %w", key.Path(), err)
	default: // the record was created in the meantime
		return rec, at, nil
	}
}

func prove(ctx context.Context, b *carproof.Blocks, key Key, readCommit commitReader) (*Record, Commit, error) {
	commit, at, err := readCommit(ctx, b)
	if err != nil {
		return nil, Commit{}, err
	}
	id, err := b.Lookup(commit.Data, key.Path())
	if err != nil {
		return nil, Commit{}, badData(err)
	}
	if id == nil {
		return nil, at, nil
	}
	data, err := b.Get(*id)
	if err != nil {
		return nil, Commit{}, badData(err)
	}
	return EncodedRecord{CID: id.String(), Data: data}.Decode(), at, nil
}

// fetchCAR fetches a CAR file and passes its blocks to the given function. It retries if blocks are
// missing.
func (c *Client) fetchCAR(ctx context.Context, cl *call, use func(*carproof.Blocks) error) error {
	for attempt := 1; ; attempt++ {
		var blocks *carproof.Blocks
		cl.consume = func(r io.Reader) (err error) {
			if blocks, err = carproof.Read(r); err != nil {
				err = badData(err)
			}
			return err
		}
		err := c.rpc.call(ctx, cl)
		if errors.Is(err, errNotLocated) {
			if why := c.checkRepoStatus(ctx); why != nil {
				return why
			}
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		if err == nil {
			err = use(blocks)
		}
		if !errors.Is(err, ErrIncomplete) || attempt >= carAttempts {
			return err
		}
		if sleep.On(ctx, c.rpc.clock, readBackoff(attempt)) != nil {
			return err
		}
	}
}
