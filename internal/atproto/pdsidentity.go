package atproto

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"

	"github.com/bluesky-social/indigo/atproto/identity"
)

// PDSIdentity reads DID documents from the PDS itself (com.atproto.repo.describeRepo), so it trusts
// the PDS completely. Use it only for the embedded PDS, whose accounts are not in any directory.
type PDSIdentity struct{ rpc *rpc }

var _ IdentitySource = (*PDSIdentity)(nil)

// NewPDSIdentity returns a PDSIdentity for the PDS in cfg.
func NewPDSIdentity(cfg Config) (*PDSIdentity, error) {
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	return &PDSIdentity{rpc: newRPC(cfg)}, nil
}

// Resolve implements IdentitySource.
func (p *PDSIdentity) Resolve(ctx context.Context, did string) (*identity.Identity, error) {
	var out struct {
		DIDDoc json.RawMessage `json:"didDoc"`
	}
	err := p.rpc.call(ctx, &call{
		method: "com.atproto.repo.describeRepo", params: url.Values{"repo": {did}}, did: did, prerequisite: true, out: &out, limit: maxDIDDocument,
	})
	if errors.Is(err, errNotLocated) {
		return nil, fmt.Errorf("%w: %w", ErrRepoNotFound, err)
	}
	if err != nil {
		return nil, err
	}
	return parseDocument(did, out.DIDDoc)
}

// Host returns the base URL of the PDS.
func (p *PDSIdentity) Host() string { return p.rpc.host }

// ResolveHandle implements Identities for the handles that the PDS itself resolves.
func (p *PDSIdentity) ResolveHandle(ctx context.Context, handle string) (*identity.Identity, error) {
	var out struct{ DID string }
	if err := p.rpc.call(ctx, &call{
		method: "com.atproto.identity.resolveHandle", params: url.Values{"handle": {handle}}, did: anyDID, out: &out, limit: maxDIDDocument,
	}); err != nil {
		return nil, err
	}
	ident, err := p.Resolve(ctx, out.DID)
	if err != nil {
		return nil, err
	}
	if ident.Handle, err = ident.DeclaredHandle(); err != nil || ident.Handle.String() != handle {
		return nil, fmt.Errorf("resolve handle %s: %w: the document of %s lists a different handle", handle, ErrBadData, ident.DID)
	}
	return ident, nil
}
