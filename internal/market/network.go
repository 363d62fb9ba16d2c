package market

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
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
	// resolveAfter is how long it is believed where an account lives. Who begins something
	// that can't be undone asks anew.
	resolveAfter = 5 * time.Minute
	// firstSilence and lastSilence bound how long an account isn't asked again whose PDS
	// has not answered. One that hangs would hold up everybody else's requests.
	firstSilence, lastSilence = time.Second, time.Minute
	// together is how many accounts are read at once, and eachTimeout how long they are
	// waited for: the others' answers are of use without them.
	together, eachTimeout = 16, 2 * time.Second
)

// NetworkConfig of a Network.
type NetworkConfig struct {
	// Identities reads DID documents.
	Identities atproto.IdentitySource
	// Keys finds signing keys.
	Keys atproto.KeyResolver
	// HTTP and Dialer reach the PDSes; they decide which addresses are allowed.
	HTTP   *http.Client
	Dialer pdsnet.Dialer
	// Jetstream (a URL) tells what everybody writes; "": only those are heard who are named.
	Jetstream string
	// Clock; nil: the real one.
	Clock clock.WithTicker
}

// Network is the accounts of others, wherever they live.
type Network struct {
	NetworkConfig
	budgets *budget.Registry
	refused *lru.Cache // set of DIDs; see AddressRefused

	mu       sync.Mutex // guards what follows
	accounts map[string]*place
	streams  streams
}

// place is where an account was found.
type place struct {
	client *atproto.Client
	at     time.Time
	// silent is the last answer of a PDS that gave none, until when it isn't asked again.
	silent error
	until  time.Time
	wait   time.Duration
	// heard is when its PDS last told of it by itself.
	heard time.Time
}

// NewNetwork makes one. Nothing is asked yet.
func NewNetwork(c NetworkConfig) *Network {
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	return &Network{
		NetworkConfig: c, budgets: budget.NewRegistry(budget.Options{Clock: c.Clock}), refused: lru.New(maxRefused),
		accounts: map[string]*place{}, streams: streams{running: map[string]*stream{}},
	}
}

// Read a record of an account at its PDS. nil: it is proven that there is none. Any error
// says nothing of the record.
func (n *Network) Read(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error) {
	return n.read(ctx, did, key, false)
}

// ReadFresh is Read after the DID document was read again: an old copy of an account that
// has moved may be served still.
func (n *Network) ReadFresh(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error) {
	return n.read(ctx, did, key, true)
}

func (n *Network) read(ctx context.Context, did string, key atproto.Key, anew bool) (*atproto.Record, error) {
	begun := n.Clock.Now()
	c, err := n.client(ctx, did, anew)
	if err != nil {
		return nil, err
	}
	r, _, err := c.ProveRecord(ctx, key)
	n.answered(ctx, did, begun, err)
	return r, err
}

// ReadEach reads the record of a key in each of these accounts, all at once. Who hasn't
// answered isn't in the map; a nil record is proven not to be there.
func (n *Network) ReadEach(ctx context.Context, dids []string, key atproto.Key) map[string]*atproto.Record {
	ctx, cancel := context.WithTimeout(ctx, eachTimeout)
	defer cancel()
	var mu sync.Mutex // guards found
	found := make(map[string]*atproto.Record, len(dids))
	var readers errgroup.Group
	readers.SetLimit(together)
	for _, did := range dids {
		readers.Go(func() error {
			r, err := n.Read(ctx, did, key)
			if err != nil {
				return nil // an outage says nothing, and not of the others
			}
			mu.Lock()
			defer mu.Unlock()
			found[did] = r
			return nil
		})
	}
	_ = readers.Wait() // none fails
	return found
}

// List the records of a collection of an account, by their keys. The result is only a hint:
// it is unproven, and partial if the collection exceeds the limits of ListLimited.
func (n *Network) List(ctx context.Context, did, collection string) (map[string]*atproto.Record, error) {
	c, err := n.client(ctx, did, false)
	if err != nil {
		return nil, err
	}
	begun := n.Clock.Now()
	records, complete, err := ListLimited(ctx, c, collection)
	if n.answered(ctx, did, begun, err); err == nil && !complete {
		klog.FromContext(ctx).Info("Listed only part of an oversized collection", "did", did, "collection", collection, "records", len(records))
	}
	return records, err
}

// answered keeps whether an account can be asked, by what became of a call.
func (n *Network) answered(ctx context.Context, did string, begun time.Time, err error) {
	n.noteRefusal(ctx, did, err)
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.accounts[did]
	switch {
	case p == nil:
	case errors.Is(err, atproto.ErrRepoNotFound), errors.Is(err, atproto.ErrRepoInactive):
		delete(n.accounts, did) // it may have moved
	case err == nil:
		p.silent, p.wait = nil, 0
	case begun.Before(p.heard): // it is back since
	case errors.Is(err, atproto.ErrUnavailable) && !errors.Is(ctx.Err(), context.Canceled):
		p.wait = min(max(2*p.wait, firstSilence), lastSilence)
		p.silent, p.until = err, n.Clock.Now().Add(p.wait)
	}
}

// heard an account's PDS tell of it: it can be asked again. What it tells after an outage is
// told once, so whoever looks then must not get the outage for an answer.
func (n *Network) heard(did string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.accounts[did]; p != nil {
		p.silent, p.wait, p.heard = nil, 0, n.Clock.Now()
	}
}

// known is where an account was found; without a client: it wasn't yet.
func (n *Network) known(did string) place {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.accounts[did]; p != nil {
		return *p
	}
	return place{}
}

// client of an account at the PDS that its DID document names.
func (n *Network) client(ctx context.Context, did string, anew bool) (*atproto.Client, error) {
	now, was := n.Clock.Now(), n.known(did)
	if was.silent != nil && now.Before(was.until) {
		return nil, was.silent
	}
	if was.client != nil && was.silent == nil && !anew && now.Sub(was.at) < resolveAfter {
		return was.client, nil
	}
	id, err := n.Identities.Resolve(ctx, did)
	if err != nil {
		n.noteRefusal(ctx, did, err)
		return nil, fmt.Errorf("account %s: %w", did, err)
	}
	host, err := pdsnet.NormalizeHost(id.PDSEndpoint())
	if err != nil {
		return nil, fmt.Errorf("account %s: its DID document names no PDS: %w", did, atproto.ErrRepoNotFound)
	}
	found := &place{at: now}
	if was.client != nil && was.client.Host() == host {
		found.client, found.wait, found.heard = was.client, was.wait, was.heard
	} else if found.client, err = atproto.NewClient(atproto.Config{
		PDS: host, DID: did, HTTP: n.HTTP, Keys: n.Keys, Budget: n.budgets.For(host), Clock: n.Clock, UserAgent: "infra-controller",
	}); err != nil {
		return nil, fmt.Errorf("account %s: %w", did, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.accounts[did] = found
	return found.client, nil
}
