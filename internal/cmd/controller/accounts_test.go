package controller

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/bluesky-social/indigo/atproto/identity"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// onlyBob resolves only the handle bob.example.com.
type onlyBob struct{ atproto.IdentitySource }

func (onlyBob) ResolveHandle(_ context.Context, handle string) (*identity.Identity, error) {
	if handle != "bob.example.com" {
		return nil, atproto.ErrRepoNotFound
	}
	return &identity.Identity{DID: "did:plc:bob"}, nil
}

func TestFlagsAcceptHandles(t *testing.T) {
	m := &Market{Bidders: []string{"vouched", "@bob.example.com", "did:plc:carol"}, GuestsFor: []string{"bob.example.com"}}
	m.Pods.Tenants = []string{"*", "bob.example.com"}
	if err := m.resolveAccounts(t.Context(), onlyBob{}); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(m.Bidders, m.GuestsFor, m.Pods.Tenants), "[vouched did:plc:bob did:plc:carol] [did:plc:bob] [* did:plc:bob]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	m.GuestsFor = []string{"bbo.example.com"}
	if err := m.resolveAccounts(t.Context(), onlyBob{}); err == nil || !strings.HasPrefix(err.Error(), `--local-guests-for "bbo.example.com": no account`) {
		t.Errorf("got %v, want an error for the flag and the handle", err)
	}
}
