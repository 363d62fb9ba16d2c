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

// errUnverified: a commit is not what its operations say.
var errUnverified = errors.New("the operations do not match the commit")

// verify checks a #commit message: the blocks match their CIDs, the commit is the
// message's, the record of each operation is at its place in the new tree, and the
// operations turn the tree of prevData into it (MST inversion,
// https://atproto.com/specs/sync), so that none is missing. Whether the account has signed
// it is of no matter: what is read then is proven.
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
	// Before indigo loads the tree: a malformed one could grow without end there.
	if err := blocks.CheckPartial(commit.Data); err != nil {
		return fmt.Errorf("%w: %w", errUnverified, err)
	}
	if _, err := repo.VerifyCommitMessage(ctx, msg); err != nil {
		return fmt.Errorf("%w: %w", errUnverified, err)
	}
	return nil
}
