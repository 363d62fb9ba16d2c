package market

import (
	"context"
	"errors"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/util/awake"
)

const (
	// directoryCheckTTL is how long DirectoryFails reuses a result. It exceeds the timeout of a
	// lookup, so a directory that hangs blocks only one caller for each account.
	directoryCheckTTL = 25 * time.Second
	// maxDirectoryChecks limits the number of stored results.
	maxDirectoryChecks = 1024
)

// directoryCheck is the result of a lookup that began at a time.
type directoryCheck struct {
	at     time.Time
	failed bool
}

// DirectoryFails reports whether a recent lookup of an account has got no answer. Unlike
// DirectoryDown, it asks the directory itself, and does not require that the account is followed.
func (n *Network) DirectoryFails(ctx context.Context, did string) bool {
	now := n.Clock.Now()
	stored, _ := n.directoryChecks.Get(did)
	last, _ := stored.(directoryCheck)
	if !last.at.IsZero() && awake.Elapsed(last.at, now) < directoryCheckTTL {
		return last.failed
	}
	n.directoryChecks.Add(did, directoryCheck{now, last.failed})
	_, err := n.Identities.Resolve(ctx, did)
	failed := errors.Is(err, atproto.ErrDirectoryUnavailable)
	n.directoryChecks.Add(did, directoryCheck{now, failed})
	return failed
}
