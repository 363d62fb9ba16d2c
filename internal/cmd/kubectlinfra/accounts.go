package kubectlinfra

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// handleTimeout is how long a command waits for handles before it falls back to showing DIDs.
const handleTimeout = 3 * time.Second

// identities returns the resolver for accounts. It connects to private addresses only if the user has chosen a
// directory, because other accounts control the host names in handles and DIDs.
func (f *factory) identities() *atproto.DIDResolver {
	return &atproto.DIDResolver{PLCURL: f.plc, HTTP: pdsnet.NewHTTPClient(f.plc != ""), DialDNS: f.dialDNS}
}

// resolveAccounts returns the DIDs for a list of handles and DIDs.
func (c *clusterIdentities) resolveAccounts(ctx context.Context, names []string) (dids []string, err error) {
	for _, name := range names {
		did, err := atproto.ResolveAccount(ctx, c, name)
		if err != nil {
			return nil, err
		}
		dids = append(dids, did)
	}
	return dids, nil
}

// handles returns the verified handles of accounts by DID.
func (c *clusterIdentities) handles(ctx context.Context, dids []string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, handleTimeout)
	defer cancel()
	handles := atproto.NewHandles(c)
	defer handles.Close()
	return handles.Lookup(ctx, dids)
}
