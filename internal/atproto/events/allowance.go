package events

import (
	"slices"
	"strings"
	"sync"
	"time"

	comatproto "github.com/bluesky-social/indigo/api/atproto"

	"socialweb.computer/infra-apiserver/internal/util/awake"
)

const (
	// allowancePerAccount is the rate, in bytes per second, at which the allowance grows for each
	// subscribed account. This amounts to about 2 MB per day, which is as much traffic as polling
	// the account would cause.
	allowancePerAccount = 24
	// maxAllowance is both the initial and the maximum balance of the allowance, in bytes.
	maxAllowance = 256 << 10
	// handshakeBytes is the approximate cost of a TLS connection whose WebSocket upgrade is refused.
	handshakeBytes = 6 << 10

	// namespace is the prefix of this project's collections.
	namespace = "computer.socialweb."
	// namespaceDiscount reduces the cost of commits to this project's collections. If the
	// committing account has no subscriber, the event's cost is divided by this number. Such
	// commits come from other installations on the same PDS. They occur in short bursts, which do
	// not justify a switch to polling.
	namespaceDiscount = 128
)

// allowance is a token bucket that limits the bytes of firehose events that have no subscriber.
type allowance struct {
	mu    sync.Mutex // guards the fields below
	bytes float64
	at    time.Time
}

// spend subtracts bytes from the allowance and returns the balance, which is negative if the
// allowance is exhausted.
func (a *Auto) spend(bytes int) int {
	rate, now, b := float64(allowancePerAccount*max(1, a.hub.count())), a.o.Clock.Now(), &a.allowance
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes = min(b.bytes+rate*max(0, awake.Elapsed(b.at, now).Seconds()), maxAllowance) - float64(bytes)
	b.at = now
	return int(b.bytes)
}

// cost returns how many bytes of a frame count against the allowance. The argument m is the frame's
// decoded message, or nil if there is none.
func (a *Auto) cost(size int, m *message) int {
	if m == nil || m.commit == nil {
		return size
	}
	ours := slices.ContainsFunc(m.commit.Ops, func(op *comatproto.SyncSubscribeRepos_RepoOp) bool {
		return op != nil && strings.HasPrefix(op.Path, namespace)
	})
	switch {
	case !ours:
		return size
	case a.hub.subscribed(m.commit.Repo):
		return 0
	}
	return size / namespaceDiscount
}
