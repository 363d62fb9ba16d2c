package atproto

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/bluesky-social/indigo/atproto/identity"
	"github.com/bluesky-social/indigo/atproto/repo"
	"github.com/ipfs/go-cid"
	testclock "k8s.io/utils/clock/testing"
)

// identities is a fake IdentitySource. The test sets the key or error that it returns.
type identities struct {
	mu      sync.Mutex
	lookups int
	key     atcrypto.PublicKey
	err     error
}

func (i *identities) Resolve(context.Context, string) (*identity.Identity, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.lookups++
	if i.err != nil {
		return nil, i.err
	}
	return &identity.Identity{Keys: map[string]identity.VerificationMethod{
		"atproto": {Type: "Multikey", PublicKeyMultibase: i.key.Multibase()},
	}}, nil
}

func newKey(t *testing.T) (atcrypto.PrivateKey, atcrypto.PublicKey) {
	t.Helper()
	k, err := atcrypto.GeneratePrivateKeyK256()
	if err != nil {
		t.Fatal(err)
	}
	pub, err := k.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return k, pub
}

func signed(t *testing.T, did string, k atcrypto.PrivateKey) *repo.Commit {
	t.Helper()
	c := &repo.Commit{DID: did, Version: 3, Rev: "3kabcdefghi22", Data: cid.MustParse(someCID)}
	if err := c.Sign(k); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRotatedKeyIsLookedUpOnce(t *testing.T) {
	k1, pub1 := newKey(t)
	k2, pub2 := newKey(t)
	src := &identities{key: pub1}
	clk := testclock.NewFakeClock(start)
	keys := NewKeys(src, clk)
	verify := func(k atcrypto.PrivateKey) error {
		return VerifySignature(t.Context(), keys, testDID, signed(t, testDID, k))
	}
	for range 10 {
		if err := verify(k1); err != nil {
			t.Fatal(err)
		}
	}
	if src.lookups != 1 {
		t.Errorf("got %d lookups for one key, want 1", src.lookups)
	}
	src.key = pub2
	clk.Step(keyRefreshInterval)
	if err := verify(k2); err != nil || src.lookups != 2 {
		t.Errorf("after the rotation: got %v after %d lookups, want success after 2", err, src.lookups)
	}
	// Repeated invalid signatures do not cause more lookups.
	for range 10 {
		if err := verify(k1); !errors.Is(err, ErrBadData) {
			t.Errorf("signature with the old key: got %v, want ErrBadData", err)
		}
	}
	if src.lookups != 2 {
		t.Errorf("got %d lookups, want 2", src.lookups)
	}
	if err := VerifySignature(t.Context(), keys, "did:plc:other", signed(t, testDID, k2)); !errors.Is(err, ErrBadData) {
		t.Errorf("another account's commit: got %v, want ErrBadData", err)
	}
}

func TestKnownKeySurvivesAnOutageOfTheDirectory(t *testing.T) {
	_, pub := newKey(t)
	src := &identities{err: ErrUnavailable}
	clk := testclock.NewFakeClock(start)
	keys := NewKeys(src, clk)
	if _, err := keys.SigningKey(t.Context(), testDID, false); !errors.Is(err, ErrUnavailable) {
		t.Errorf("unknown key: got %v, want ErrUnavailable", err)
	}
	src.key, src.err = pub, nil
	// The failure is cached briefly, so the next caller does not wait for another lookup.
	if _, err := keys.SigningKey(t.Context(), testDID, false); !errors.Is(err, ErrUnavailable) || src.lookups != 1 {
		t.Errorf("right after a failure: got %v after %d lookups, want ErrUnavailable after 1", err, src.lookups)
	}
	clk.Step(minKeyRetry)
	if _, err := keys.SigningKey(t.Context(), testDID, false); err != nil {
		t.Error(err)
	}
	src.err = ErrUnavailable
	clk.Step(2 * keyTTL)
	if k, err := keys.SigningKey(t.Context(), testDID, false); err != nil || !k.Equal(pub) {
		t.Errorf("during the outage: got error %v or another key, want the cached key", err)
	}
}

// TestKeyCacheEvictsUnusedAccounts checks that a full cache keeps the recently used keys and evicts
// the others.
func TestKeyCacheEvictsUnusedAccounts(t *testing.T) {
	t.Parallel()
	_, pub := newKey(t)
	src := &identities{key: pub}
	keys := NewKeys(src, testclock.NewFakeClock(start))
	ask := func(did string) {
		t.Helper()
		if _, err := keys.SigningKey(t.Context(), did, false); err != nil {
			t.Fatal(err)
		}
	}
	ask("did:plc:first")
	for i := range maxCachedKeys + 100 {
		if i%(maxCachedKeys/2) == 0 {
			ask(testDID)
		}
		ask(fmt.Sprint("did:plc:", i))
	}
	if n := keys.keys.Len(); n != maxCachedKeys {
		t.Errorf("%d keys are kept, want %d", n, maxCachedKeys)
	}
	lookups := src.lookups
	if ask(testDID); src.lookups != lookups {
		t.Error("a key that is in use was evicted")
	}
	if ask("did:plc:first"); src.lookups != lookups+1 {
		t.Error("an unused key was not evicted")
	}
}

func TestConcurrentLookupsAreShared(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, pub := newKey(t)
		src := &slowIdentities{identities: identities{key: pub}, answer: make(chan struct{})}
		keys := NewKeys(src, nil)
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				if _, err := keys.SigningKey(t.Context(), testDID, false); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait() // wait until all callers are blocked
		close(src.answer)
		wg.Wait()
		if src.lookups != 1 {
			t.Errorf("got %d lookups, want 1", src.lookups)
		}
	})
}

// slowIdentities is an IdentitySource that blocks until its answer channel is closed.
type slowIdentities struct {
	identities
	answer chan struct{}
}

func (s *slowIdentities) Resolve(ctx context.Context, did string) (*identity.Identity, error) {
	<-s.answer
	return s.identities.Resolve(ctx, did)
}

func TestResolveDID(t *testing.T) {
	_, pub := newKey(t)
	const did = "did:plc:aaaaaaaaaaaaaaaaaaaaaaaa"
	doc := map[string]any{
		"id":                 did,
		"alsoKnownAs":        []string{"at://alice.test"},
		"verificationMethod": []any{map[string]any{"id": did + "#atproto", "type": "Multikey", "controller": did, "publicKeyMultibase": pub.Multibase()}},
		"service":            []any{map[string]any{"id": "#atproto_pds", "type": "AtprotoPersonalDataServer", "serviceEndpoint": "https://pds.example"}},
	}
	f := newFakePDS(t)
	f.respond("/"+did, 200, doc)
	r := &DIDResolver{PLCURL: f.URL + "/", HTTP: f.config(t).HTTP}
	ident, err := r.Resolve(t.Context(), did)
	if err != nil || ident.PDSEndpoint() != "https://pds.example" {
		t.Fatalf("Resolve = %+v, %v; want the PDS https://pds.example", ident, err)
	}
	if k, err := ident.PublicKey(); err != nil || !k.Equal(pub) {
		t.Errorf("got error %v or another key, want the document's key", err)
	}
	host := strings.TrimPrefix(f.URL, "http://127.0.0.1")
	web := "did:web:localhost" + strings.ReplaceAll(host, ":", "%3A")
	doc["id"] = web
	f.respond("/.well-known/did.json", 200, doc)
	if _, err := r.Resolve(t.Context(), web); err != nil {
		t.Errorf("%s: %v", web, err)
	}
	for name, tc := range map[string]struct {
		did  string
		h    http.HandlerFunc
		want error
	}{
		"not found": {did, func(w http.ResponseWriter, _ *http.Request) {
			reply(w, 404, map[string]any{"message": "DID not registered: " + did})
		}, ErrRepoNotFound},
		"proxy":         {did, status(404), ErrDirectoryUnavailable},
		"API gateway":   {did, func(w http.ResponseWriter, _ *http.Request) { reply(w, 404, map[string]any{"message": "no route"}) }, ErrDirectoryUnavailable},
		"tombstone":     {did, status(410), ErrRepoNotFound},
		"down":          {did, status(500), ErrUnavailable},
		"redirect":      {did, status(302), ErrUnavailable},
		"truncated":     {did, truncate, ErrUnavailable},
		"not json":      {did, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<")) }, ErrBadData},
		"wrong DID":     {did, func(w http.ResponseWriter, _ *http.Request) { reply(w, 200, map[string]any{"id": web}) }, ErrBadData},
		"too large":     {did, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, maxDIDDocument+1)) }, ErrBadData},
		"no DID":        {"alice", nil, ErrBadData},
		"other method":  {"did:key:zQ3sh", nil, ErrBadData},
		"web with port": {"did:web:pds.example%3A8080", nil, ErrBadData},
		"web with IP":   {"did:web:127.0.0.1", nil, ErrBadData},
		"web with path": {"did:web:a.example%2Fx", nil, ErrBadData},
	} {
		f.on("/"+did, tc.h)
		if _, err := r.Resolve(t.Context(), tc.did); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
	if _, err := r.ResolveHandle(t.Context(), "no handle"); !errors.Is(err, ErrBadData) {
		t.Errorf("invalid handle: got %v, want ErrBadData", err)
	}
}

func TestPDSIdentity(t *testing.T) {
	_, pub := newKey(t)
	f := newFakePDS(t)
	src, err := NewPDSIdentity(f.config(t))
	if err != nil {
		t.Fatal(err)
	}
	doc := map[string]any{
		"id":                 testDID,
		"verificationMethod": []any{map[string]any{"id": testDID + "#atproto", "type": "Multikey", "controller": testDID, "publicKeyMultibase": pub.Multibase()}},
	}
	f.respond("com.atproto.repo.describeRepo", 200, map[string]any{"did": testDID, "didDoc": doc})
	if k, err := NewKeys(src, nil).SigningKey(t.Context(), testDID, false); err != nil || !k.Equal(pub) {
		t.Errorf("got error %v or another key, want the document's key", err)
	}
	doc["id"] = "did:plc:other"
	f.respond("com.atproto.repo.describeRepo", 200, map[string]any{"did": testDID, "didDoc": doc})
	if _, err := src.Resolve(t.Context(), testDID); !errors.Is(err, ErrBadData) {
		t.Errorf("document of another DID: got %v, want ErrBadData", err)
	}
	f.respond("com.atproto.repo.describeRepo", 400, xrpcError("RepoNotFound", ""))
	if _, err := src.Resolve(t.Context(), testDID); !errors.Is(err, ErrRepoNotFound) {
		t.Errorf("unknown account: got %v, want ErrRepoNotFound", err)
	}
}
