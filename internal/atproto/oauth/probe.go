package oauth

import (
	"context"
	"errors"
	"io"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// RequireSwap is like atproto.RequireSwap for a session that Login has just returned. It never
// refreshes the tokens, because that would invalidate those that the caller saves.
func (s *Session) RequireSwap(ctx context.Context, resolver *atproto.DIDResolver, warnings io.Writer) error {
	auth, err := NewAuth(s, noRefresh{}, resolver.HTTP)
	if err != nil {
		return err
	}
	client, err := atproto.NewClient(atproto.Config{PDS: s.PDS, DID: s.DID, Auth: auth, HTTP: resolver.HTTP, Keys: atproto.NewKeys(resolver, nil)})
	if err != nil {
		return err
	}
	return atproto.RequireSwap(ctx, client, warnings)
}

// noRefresh is a Store that has no tokens, and does not grant the lock for a refresh.
type noRefresh struct{}

func (noRefresh) Load(context.Context, string) ([]byte, int64, error) { return nil, 0, nil }

func (noRefresh) Swap(context.Context, string, []byte, int64) (bool, error) {
	return false, errors.New("the PDS has refused the tokens that it has just issued")
}
