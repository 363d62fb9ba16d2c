package client

import (
	"context"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bluesky-social/indigo/atproto/identity"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
)

// testDomain is the suffix of the embedded PDS's handles. The domain is reserved, so DNS cannot
// resolve these handles.
const testDomain = ".test"

// handleTimeout is how long a command waits for handles before it falls back to showing DIDs.
const handleTimeout = 3 * time.Second

// Identities resolves accounts. It first queries the cluster's own private PDSes, and then the
// public directory and DNS. The public services do not list the accounts of the embedded PDS.
type Identities struct {
	*atproto.DIDResolver
	connect func() (*Client, error)

	once  sync.Once
	local []*atproto.PDSIdentity
	// verified contains the handles that earlier lookups have found, by DID.
	verified map[string]string
}

// NewIdentities returns a resolver for accounts. The resolver calls connect() at most once, to find
// the cluster's private PDSes. If connect is nil, all lookups use the given DIDResolver.
func NewIdentities(resolver *atproto.DIDResolver, connect func() (*Client, error)) *Identities {
	return &Identities{DIDResolver: resolver, connect: connect, verified: map[string]string{}}
}

// ResolveAccounts returns the DIDs for a list of handles and DIDs.
func (c *Identities) ResolveAccounts(ctx context.Context, names []string) (dids []string, err error) {
	for _, name := range names {
		did, err := atproto.ResolveAccount(ctx, c, name)
		if err != nil {
			return nil, err
		}
		dids = append(dids, did)
	}
	return dids, nil
}

// Handles returns the verified handles of accounts by DID. A later call repeats only the lookups that
// have found no handle. Handles is not safe for concurrent use.
func (c *Identities) Handles(ctx context.Context, dids []string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, handleTimeout)
	defer cancel()
	handles := atproto.NewHandles(c)
	defer handles.Close()
	unknown := slices.DeleteFunc(slices.Clone(dids), func(did string) bool { return c.verified[did] != "" })
	maps.Copy(c.verified, handles.Lookup(ctx, unknown))
	return maps.Clone(c.verified)
}

// localPDSes returns the cluster's PDSes at private addresses. It returns none if the cluster cannot
// be read.
func (c *Identities) localPDSes(ctx context.Context) []*atproto.PDSIdentity {
	c.once.Do(func() {
		if c.connect == nil {
			return
		}
		cluster, err := c.connect()
		if err != nil {
			return
		}
		places, _ := cluster.PDSes(ctx) // After an error, only the public directory is used.
		var seen []string
		for did, pds := range places {
			if !isPrivateURL(pds) || slices.Contains(seen, pds) {
				continue
			}
			seen = append(seen, pds)
			config := atproto.Config{PDS: pds, DID: did, HTTP: pdsnet.NewHTTPClient(true), UserAgent: "kubectl-infra", ReadAttempts: 1}
			if source, err := atproto.NewPDSIdentity(config); err == nil {
				c.local = append(c.local, source)
			}
		}
	})
	return c.local
}

// ResolveLocal looks up an account on the local PDSes, and returns the account's identity and the
// URL of its PDS. It returns nil if no local PDS has the account.
func (c *Identities) ResolveLocal(ctx context.Context, did string) (id *identity.Identity, pds string) {
	for _, source := range c.localPDSes(ctx) {
		if id, err := source.Resolve(ctx, did); err == nil {
			return id, source.Host()
		}
	}
	return nil, ""
}

// Resolve implements atproto.Identities.
func (c *Identities) Resolve(ctx context.Context, did string) (*identity.Identity, error) {
	if id, _ := c.ResolveLocal(ctx, did); id != nil {
		return id, nil
	}
	return c.DIDResolver.Resolve(ctx, did)
}

// ResolveHandle implements atproto.Identities.
func (c *Identities) ResolveHandle(ctx context.Context, handle string) (*identity.Identity, error) {
	if strings.HasSuffix(handle, testDomain) {
		for _, source := range c.localPDSes(ctx) {
			if id, err := source.ResolveHandle(ctx, handle); err == nil {
				return id, nil
			}
		}
	}
	return c.DIDResolver.ResolveHandle(ctx, handle)
}

// OnlyPrivate reports whether all of a cluster's PDSes are at private addresses. It returns false
// if the cluster has no PDS. The argument maps DIDs to PDS URLs.
func OnlyPrivate(places map[string]string) bool {
	private := false
	for _, pds := range places {
		if pds != "" && !isPrivateURL(pds) {
			return false
		}
		private = private || pds != ""
	}
	return private
}

// isPrivateURL reports whether the host of a URL is localhost or an address that is not public.
func isPrivateURL(raw string) bool {
	u, err := url.Parse(raw)
	if err != nil {
		return false
	}
	address, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() == "localhost" || err == nil && !publicaddr.Is(address)
}
