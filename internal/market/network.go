package market

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

const (
	// If a call finds that an account's PDS is unavailable, further calls for that account fail
	// immediately. This backoff lasts between minBackoff and maxBackoff. Without it, an
	// unresponsive PDS would delay other requests.
	minBackoff, maxBackoff = time.Second, time.Minute
	// maxConcurrentReads and readEachTimeout limit ReadEach. The timeout is short, because the
	// result is useful even if it omits slow accounts.
	maxConcurrentReads, readEachTimeout = 16, 2 * time.Second
)

// NetworkConfig configures a Network.
type NetworkConfig struct {
	// Identities reads DID documents.
	Identities atproto.IdentitySource
	// Keys finds signing keys.
	Keys atproto.KeyResolver
	// HTTP and Dialer connect to the PDSes, and decide which addresses are allowed.
	HTTP   *http.Client
	Dialer pdsnet.Dialer
	// Jetstream is the URL of an event stream for all accounts. If it is empty, accounts can only
	// be followed individually.
	Jetstream string
	// DisablePublicJetstream turns off a fallback that applies if the Jetstream field is empty. The
	// fallback uses events.PublicJetstream to follow accounts on a busy PDS.
	DisablePublicJetstream bool
	// Clock defaults to the real clock.
	Clock clock.WithTicker
}

// Network reads and follows other accounts on their own PDSes.
type Network struct {
	NetworkConfig
	budgets *budget.Registry
	refused *lru.Cache // set of DIDs; see AddressRefused
	proofs  proofCache
	// directoryChecks maps a DID to its last directoryCheck.
	directoryChecks *lru.Cache
	// jetstreamOutages counts the calls of FollowEverybody whose Jetstream is down.
	jetstreamOutages atomic.Int32

	mu       sync.Mutex // guards the fields below
	accounts map[string]*accountLocation
	streams  streams
}

// accountLocation caches the PDS of an account and its availability.
type accountLocation struct {
	client *atproto.Client
	at     time.Time
	// unansweredSince is when lookups of the DID document began to fail, or zero.
	unansweredSince time.Time
	// directoryPausedUntil is when ordinary reads try the directory again after it has failed.
	directoryPausedUntil time.Time
	// lastErr is the error of an unavailable PDS. Calls return it until the backoff expires.
	lastErr error
	until   time.Time
	wait    time.Duration
	// lastEvent is when the PDS last sent an event for the account.
	lastEvent time.Time
}

// NewNetwork returns a Network. It opens no connections.
func NewNetwork(c NetworkConfig) *Network {
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	return &Network{
		NetworkConfig: c, budgets: budget.NewRegistry(budget.Options{Clock: c.Clock}), refused: lru.New(maxRefused),
		proofs: proofCache{entries: lru.New(maxProofs)}, directoryChecks: lru.New(maxDirectoryChecks),
		accounts: map[string]*accountLocation{}, streams: streams{running: map[string]*stream{}},
	}
}

// Read returns a record from an account's PDS, or nil if the PDS proves that the record does not
// exist. An error never means that the record is absent. The result can be a few seconds old if no
// event has announced a change. The caller must not modify the record.
func (n *Network) Read(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error) {
	if r := n.proofs.get(did, key, n.Clock.Now()); r != nil {
		return r, nil
	}
	return n.read(ctx, did, key, false)
}

// ReadFresh is like Read, but always calls the PDS, and first resolves the DID again. After an account
// moves, its old PDS may still serve a stale copy. ReadFresh therefore fails while the directory is down.
func (n *Network) ReadFresh(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error) {
	return n.read(ctx, did, key, true)
}

func (n *Network) read(ctx context.Context, did string, key atproto.Key, fresh bool) (*atproto.Record, error) {
	begun := n.Clock.Now()
	c, err := n.client(ctx, did, fresh)
	if err != nil {
		return nil, err
	}
	proven := n.proofs.begin(did, key, n.Clock.Now())
	r, commit, err := c.ProveRecord(ctx, key)
	proven(r, commit.Rev)
	n.recordResult(ctx, did, begun, err)
	return r, err
}

// ReadEach reads a record from several accounts concurrently. Each account appears in one of the
// two results. A nil record means that the account's PDS proved that the record does not exist.
func (n *Network) ReadEach(ctx context.Context, dids []string, key atproto.Key) (found map[string]*atproto.Record, failed map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, readEachTimeout)
	defer cancel()
	var mu sync.Mutex // guards found and failed
	found, failed = map[string]*atproto.Record{}, map[string]error{}
	var readers errgroup.Group
	readers.SetLimit(maxConcurrentReads)
	for _, did := range dids {
		readers.Go(func() error {
			r, err := n.Read(ctx, did, key)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed[did] = err
			} else {
				found[did] = r
			}
			return nil // one unavailable account must not fail the other reads
		})
	}
	_ = readers.Wait() // the readers return no errors
	return found, failed
}

// List returns the records of an account's collection, as a map from record key to record. The
// result is only a hint: no proof is verified, and the result is partial if the collection exceeds
// the limits of ListLimited.
func (n *Network) List(ctx context.Context, did, collection string) (map[string]*atproto.Record, error) {
	c, err := n.client(ctx, did, false)
	if err != nil {
		return nil, err
	}
	begun := n.Clock.Now()
	records, complete, err := ListLimited(ctx, c, collection)
	if n.recordResult(ctx, did, begun, err); err == nil && !complete {
		klog.FromContext(ctx).Info("Listed only part of an oversized collection", "did", did, "collection", collection, "records", len(records))
	}
	return records, err
}

// recordResult updates an account's backoff after a call.
func (n *Network) recordResult(ctx context.Context, did string, begun time.Time, err error) {
	n.noteRefusal(ctx, did, err)
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.accounts[did]
	switch {
	case p == nil:
	case errors.Is(err, atproto.ErrRepoNotFound), errors.Is(err, atproto.ErrRepoInactive):
		p.at = time.Time{} // the account may have moved
	case err == nil:
		p.lastErr, p.wait = nil, 0
	case begun.Before(p.lastEvent): // the PDS has recovered since the call began
	case errors.Is(err, atproto.ErrUnavailable) && !errors.Is(ctx.Err(), context.Canceled):
		p.wait = min(max(2*p.wait, minBackoff), maxBackoff)
		p.lastErr, p.until = err, n.Clock.Now().Add(p.wait)
	}
}

// recordEvent clears an account's backoff when an event for the account arrives. The event triggers
// a read, which must reach the PDS. The event is delivered only once, so the change could be missed
// if that read failed with the cached error.
func (n *Network) recordEvent(did string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.accounts[did]; p != nil {
		p.lastErr, p.wait, p.lastEvent = nil, 0, n.Clock.Now()
	}
}

// known returns the cached location of an account, or the zero value.
func (n *Network) known(did string) accountLocation {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.accounts[did]; p != nil {
		return *p
	}
	return accountLocation{}
}

func (n *Network) newClient(host, did string) (*atproto.Client, error) {
	return atproto.NewClient(atproto.Config{
		PDS: host, DID: did, HTTP: n.HTTP, Keys: n.Keys, Budget: n.budgets.For(host), Clock: n.Clock, UserAgent: "infra-controller",
	})
}
