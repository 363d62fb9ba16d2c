package atproto

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bluesky-social/indigo/atproto/identity"
	"github.com/bluesky-social/indigo/atproto/syntax"
)

// fakeIdentities resolves three accounts. Two of them claim the same handle, alice.example.com. The
// lookup of the third account hangs.
type fakeIdentities struct {
	lookups atomic.Int32
	release chan struct{}
}

func (f *fakeIdentities) Resolve(ctx context.Context, did string) (*identity.Identity, error) {
	f.lookups.Add(1)
	handle := "alice.example.com"
	if did == "did:web:slow.example.com" {
		handle = "slow.example.com"
		select {
		case <-f.release:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return &identity.Identity{DID: syntax.DID(did), AlsoKnownAs: []string{"at://" + handle}}, nil
}

func (*fakeIdentities) ResolveHandle(_ context.Context, handle string) (*identity.Identity, error) {
	switch handle {
	case "alice.example.com", "slow.example.com":
		return &identity.Identity{DID: syntax.DID("did:web:" + handle)}, nil
	case "former.example.com":
		return nil, fmt.Errorf("%w: the document lists a different handle", ErrBadData)
	}
	return nil, ErrRepoNotFound
}

func TestResolveAccount(t *testing.T) {
	for input, want := range map[string]string{
		"alice.example.com":              "did:web:alice.example.com",
		"@Alice.Example.com":             "did:web:alice.example.com",
		"\u202a@alice.example.com\u202c": "did:web:alice.example.com",
		"did:web:unknown.example.com":    "did:web:unknown.example.com",
		"alice":                          `"alice": not a handle or a DID`,
		"alcie.example.com":              `"alcie.example.com": no account has this handle`,
		"former.example.com":             `"former.example.com": the account does not confirm this handle`,

		"https://bsky.app/profile/alice.example.com":    "did:web:alice.example.com",
		"bsky.app/profile/did:web:bob.example.com/?a=b": "did:web:bob.example.com",
		"https://bsky.app/profile/":                     `"https://bsky.app/profile/": not a handle or a DID`,
	} {
		got, err := ResolveAccount(t.Context(), &fakeIdentities{}, input)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %q, want %q", input, got, want)
		}
	}
}

func TestHandlesIgnoresAnImpostorAndCaches(t *testing.T) {
	ids := &fakeIdentities{}
	h := NewHandles(ids)
	defer h.Close()
	for range 2 {
		got := h.Lookup(t.Context(), []string{"did:web:alice.example.com", "did:web:impostor.example.com", "<none>"})
		if want := map[string]string{"did:web:alice.example.com": "alice.example.com"}; !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	if n := ids.lookups.Load(); n != 2 {
		t.Errorf("%d DID documents were read, want 2", n)
	}
}

func TestHandlesFinishesASlowLookupInTheBackground(t *testing.T) {
	ids := &fakeIdentities{release: make(chan struct{})}
	h := NewHandles(ids)
	defer h.Close()
	slow := []string{"did:web:slow.example.com"}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if got := h.Lookup(ended, slow); len(got) > 0 {
		t.Errorf("got %v before the lookup finished", got)
	}
	close(ids.release)
	if got := h.Lookup(t.Context(), slow); got[slow[0]] != "slow.example.com" || ids.lookups.Load() != 1 {
		t.Errorf("got %v after %d lookups, want the handle from one lookup", got, ids.lookups.Load())
	}
}
