package kubectlinfra

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/bluesky-social/indigo/atproto/identity"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
)

// testDomain is the suffix of the embedded PDS's handles. The domain is reserved, so DNS cannot
// resolve these handles.
const testDomain = ".test"

// clusterIdentities resolves accounts at the cluster's own private PDSes first, and then through
// the public directory and DNS. The public services do not contain the accounts of the embedded
// PDS.
type clusterIdentities struct {
	*atproto.DIDResolver
	connect func() (*client, error)

	once  sync.Once
	local []*atproto.PDSIdentity
}

// clusterIdentities returns a resolver that also finds the accounts on the cluster's private PDSes.
func (f *factory) clusterIdentities() *clusterIdentities {
	if f.plc != "" { // The directory that the user has chosen takes precedence.
		return newIdentities(f.identities(), nil)
	}
	return newIdentities(f.identities(), f.client)
}

// newIdentities returns a resolver for accounts. It calls connect at most once, to find the
// cluster's private PDSes. If connect is nil, only resolver is used.
func newIdentities(resolver *atproto.DIDResolver, connect func() (*client, error)) *clusterIdentities {
	return &clusterIdentities{DIDResolver: resolver, connect: connect}
}

// localPDSes returns the cluster's PDSes at private addresses. It returns none if the cluster cannot
// be read.
func (c *clusterIdentities) localPDSes(ctx context.Context) []*atproto.PDSIdentity {
	c.once.Do(func() {
		if c.connect == nil {
			return
		}
		cluster, err := c.connect()
		if err != nil {
			return
		}
		places, _ := cluster.places(ctx) // After an error, only the public directory is used.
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

// resolveLocal looks up an account on the local PDSes, and returns it with the URL of its PDS. It
// returns nil if no local PDS has the account.
func (c *clusterIdentities) resolveLocal(ctx context.Context, did string) (id *identity.Identity, pds string) {
	for _, source := range c.localPDSes(ctx) {
		if id, err := source.Resolve(ctx, did); err == nil {
			return id, source.Host()
		}
	}
	return nil, ""
}

// Resolve implements atproto.Identities.
func (c *clusterIdentities) Resolve(ctx context.Context, did string) (*identity.Identity, error) {
	if id, _ := c.resolveLocal(ctx, did); id != nil {
		return id, nil
	}
	return c.DIDResolver.Resolve(ctx, did)
}

// ResolveHandle implements atproto.Identities.
func (c *clusterIdentities) ResolveHandle(ctx context.Context, handle string) (*identity.Identity, error) {
	if strings.HasSuffix(handle, testDomain) {
		for _, source := range c.localPDSes(ctx) {
			if id, err := source.ResolveHandle(ctx, handle); err == nil {
				return id, nil
			}
		}
	}
	return c.DIDResolver.ResolveHandle(ctx, handle)
}

// onlyPrivate reports whether a cluster has accounts, and all of their PDSes are at private addresses.
func onlyPrivate(places map[string]string) bool {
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
