package atproto

import (
	"context"
	"errors"
	"fmt"

	"github.com/bluesky-social/indigo/atproto/repo"

	"socialweb.computer/infra-apiserver/internal/atproto/carproof"
)

// VerifySignature checks that the commit belongs to the given account and is signed with that
// account's key. If the signature does not match, the key may have been rotated, so the key is
// resolved again. The result is ErrBadData if the check fails. Any other error means that the key
// could not be resolved.
func VerifySignature(ctx context.Context, keys KeyResolver, did string, commit *repo.Commit) error {
	if commit.DID != did {
		return fmt.Errorf("%w: the commit belongs to %q, not to %s", ErrBadData, loggable(commit.DID), did)
	}
	var err error
	for _, fresh := range []bool{false, true} {
		key, kerr := keys.SigningKey(ctx, did, fresh)
		if kerr != nil {
			return kerr
		}
		if err = commit.VerifySignature(key); err == nil {
			return nil
		}
	}
	return fmt.Errorf("%w: signature of commit %s of %s: %w", ErrBadData, commit.Rev, did, err)
}

// verifiedCommit checks the commit at the root of a CAR.
func (c *Client) verifiedCommit(ctx context.Context, b *carproof.Blocks) (*repo.Commit, Commit, error) {
	commit, err := b.Commit()
	if err != nil {
		return nil, Commit{}, badData(err)
	}
	err = VerifySignature(ctx, c.cfg.Keys, c.cfg.DID, commit)
	mayBeImported := commit.DID == c.cfg.DID && (errors.Is(err, ErrBadData) || errors.Is(err, ErrDirectoryUnavailable))
	if err != nil && (!mayBeImported || !c.signedBeforeMigration(ctx, commit)) {
		return nil, Commit{}, err
	}
	at := Commit{CID: b.Root().String(), Rev: commit.Rev}
	if latest := c.latest.Load(); latest != nil && latest.CID == at.CID {
		at.Rev = max(at.Rev, latest.Rev) // an import can assign a later rev to the same commit
	}
	return commit, at, nil
}

// badData wraps an error from package carproof in a sentinel error. A missing block becomes
// ErrIncomplete, because the cause can be a concurrent write, and a retry can then succeed. Other
// errors become ErrBadData.
func badData(err error) error {
	if errors.Is(err, carproof.ErrMissingBlock) {
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return fmt.Errorf("%w: %w", ErrBadData, err)
}
