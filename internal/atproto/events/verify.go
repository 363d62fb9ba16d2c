package events

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	comatproto "github.com/bluesky-social/indigo/api/atproto"
	"github.com/bluesky-social/indigo/atproto/repo"

	"socialweb.computer/infra-apiserver/internal/atproto/carproof"
)

// errUnverified means that a commit's blocks do not match the operations that its event lists.
var errUnverified = errors.New("the operations do not match the commit")

// verify checks that a #commit message is consistent and lists all operations:
//
//   - The blocks match their CIDs and belong to the message's commit.
//   - The new tree contains the record of each operation.
//   - Inverting the operations yields the tree in prevData (https://atproto.com/specs/sync).
//
// It does not check the signature, because the receiver reads each record with a proof.
func verify(ctx context.Context, msg *comatproto.SyncSubscribeRepos_Commit) error {
	blocks, err := carproof.Read(bytes.NewReader(msg.Blocks))
	if err != nil {
		return fmt.Errorf("%w: %w", errUnverified, err)
	}
	commit, err := blocks.Commit()
	if err != nil {
		return fmt.Errorf("%w: %w", errUnverified, err)
	}
	if blocks.Root().String() != msg.Commit.String() {
		return fmt.Errorf("%w: the blocks belong to another commit", errUnverified)
	}
	// Validate the tree before indigo loads it, because a malformed tree could make indigo use
	// unbounded memory.
	if err := blocks.CheckPartial(commit.Data); err != nil {
		return fmt.Errorf("%w: %w", errUnverified, err)
	}
	if _, err := repo.VerifyCommitMessage(ctx, msg); err != nil {
		return fmt.Errorf("%w: %w", errUnverified, err)
	}
	return nil
}
