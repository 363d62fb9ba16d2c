package manager

import (
	"context"
	"net/netip"
	"net/url"
	"strings"

	"github.com/bluesky-social/indigo/atproto/identity"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// handles returns a cache of verified handles for the log. The caller must close it.
func (n Network) handles() *atproto.Handles {
	client := pdsnet.NewHTTPClient(n.AllowPrivate)
	ids := n.identities(client)
	if isLoopback(n.PLCURL) {
		// The configuration requires a DID, although the lookups do not use it.
		ids = embeddedHandles{ids, atproto.Config{PDS: n.PLCURL, DID: "did:plc:unknown", HTTP: client, ReadAttempts: 1}}
	}
	return atproto.NewHandles(ids)
}

// embeddedHandles resolves the handles of the embedded PDS, which is also its own did:plc directory.
// These handles are in the reserved domain .test, so a DNS query for them could only fail.
type embeddedHandles struct {
	atproto.Identities
	pds atproto.Config
}

// ResolveHandle implements atproto.Identities.
func (e embeddedHandles) ResolveHandle(ctx context.Context, handle string) (*identity.Identity, error) {
	if !strings.HasSuffix(handle, ".test") {
		return e.Identities.ResolveHandle(ctx, handle)
	}
	source, err := atproto.NewPDSIdentity(e.pds)
	if err != nil {
		return nil, err
	}
	return source.ResolveHandle(ctx, handle)
}

func isLoopback(base string) bool {
	u, err := url.Parse(base)
	if err != nil {
		return false
	}
	address, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() == "localhost" || err == nil && address.IsLoopback()
}
