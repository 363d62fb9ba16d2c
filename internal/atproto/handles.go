package atproto

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/bluesky-social/indigo/atproto/identity"
	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// Identities resolves DIDs and handles. DIDResolver implements it.
type Identities interface {
	IdentitySource
	// ResolveHandle returns the account of a handle, if the account's DID document also lists the handle.
	ResolveHandle(ctx context.Context, handle string) (*identity.Identity, error)
}

// profileURL matches the address of an account's page in an app such as bsky.app, and captures the account.
var profileURL = regexp.MustCompile(`^(?:https?://)?[^/]+/profile/([^/?#]+)/?(?:[?#].*)?$`)

// ParseAccount returns the normalized DID or handle that a user has entered, alone or in a profile URL.
// It checks only the syntax. An error message starts with the invalid value.
func ParseAccount(name string) (string, error) {
	// Handles that are copied from a profile page start with @ and are wrapped in text direction marks.
	account := profileURL.ReplaceAllString(strings.Trim(name, " \u202a\u202c"), "$1")
	id, err := syntax.ParseAtIdentifier(strings.TrimPrefix(account, "@"))
	if err != nil {
		return "", fmt.Errorf("%.256q: not a handle or a DID: use the form alice.example.com or did:plc:ewvi7nxzyoun6zhxrhs64oiz", name)
	}
	return id.Normalize().String(), nil
}

// ResolveAccount returns the DID of the account that a user has entered. The input is a handle or a
// DID, and only a handle requires a lookup. An error message starts with the input.
func ResolveAccount(ctx context.Context, ids Identities, name string) (string, error) {
	name, err := ParseAccount(name)
	if err != nil || strings.HasPrefix(name, "did:") {
		return name, err
	}
	id, err := ids.ResolveHandle(ctx, name)
	switch {
	case err == nil:
		return id.DID.String(), nil
	case errors.Is(err, ErrRepoNotFound):
		return "", fmt.Errorf("%q: no account has this handle: check its spelling, or use the account's DID", name)
	case errors.Is(err, ErrBadData):
		return "", fmt.Errorf("%q: the account does not confirm this handle: ask its owner for the current handle or the DID (%w)", name, err)
	}
	return "", fmt.Errorf("%q: the lookup failed: check the spelling and the network, or use the account's DID (%w)", name, err)
}

// These constants limit a Handles cache. They bound its size, the number of lookups, the duration
// of a lookup and the lifetime of a result. The limits are necessary because untrusted accounts
// control which names the cache looks up.
const (
	maxHandles        = 4096
	maxHandleLookups  = 32
	handleLookupLimit = 10 * time.Second
	keepHandle        = time.Hour
	keepNoHandle      = 5 * time.Minute
)

// Handles finds the handles of accounts for display. It returns only handles that resolve back to their DID.
type Handles struct {
	ids     Identities
	ctx     context.Context // cancels the lookups
	cancel  context.CancelFunc
	running sync.WaitGroup
	slots   chan struct{}

	mu      sync.Mutex // guards lookups
	lookups *lru.Cache // DID → *handleLookup
}

// handleLookup is one attempt to find a handle. Read its other fields only after the done channel
// is closed.
type handleLookup struct {
	done    chan struct{}
	handle  string
	expires time.Time
}

// NewHandles returns an empty cache. The caller must close it.
func NewHandles(ids Identities) *Handles {
	h := &Handles{ids: ids, slots: make(chan struct{}, maxHandleLookups), lookups: lru.New(maxHandles)}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// Close cancels the running lookups and waits for them.
func (h *Handles) Close() {
	h.mu.Lock()
	h.cancel()
	h.mu.Unlock()
	h.running.Wait()
}

// Lookup returns a map from DID to handle. If ctx ends first, the map omits the handles whose
// lookups are still running. Those lookups continue in the background, so that a later call can
// return their results.
func (h *Handles) Lookup(ctx context.Context, dids []string) map[string]string {
	lookups := map[string]*handleLookup{}
	for _, did := range dids {
		if _, err := syntax.ParseDID(did); err == nil && len(lookups) < maxHandles/4 {
			lookups[did] = h.start(did)
		}
	}
	handles := map[string]string{}
	for did, l := range lookups {
		select {
		case <-l.done:
		case <-ctx.Done():
		}
		if l.finished() && l.handle != "" {
			handles[did] = l.handle
		}
	}
	return handles
}

func (l *handleLookup) finished() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// start returns the current lookup for a DID, and starts one if there is none.
func (h *Handles) start(did string) *handleLookup {
	h.mu.Lock()
	defer h.mu.Unlock()
	if cached, ok := h.lookups.Get(did); ok {
		if l := cached.(*handleLookup); !l.finished() || !awake.Reached(l.expires, time.Now()) {
			return l
		}
	}
	l := &handleLookup{done: make(chan struct{})}
	if h.ctx.Err() != nil {
		close(l.done)
		return l
	}
	h.lookups.Add(did, l)
	h.running.Go(func() {
		defer close(l.done)
		l.handle, l.expires = h.find(did), time.Now().Add(keepHandle)
		if l.handle == "" {
			l.expires = time.Now().Add(keepNoHandle)
		}
	})
	return l
}

// find returns the verified handle of a DID, or "".
func (h *Handles) find(did string) string {
	ctx, cancel := context.WithTimeout(h.ctx, handleLookupLimit)
	defer cancel()
	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	case <-ctx.Done():
		return ""
	}
	id, err := h.ids.Resolve(ctx, did)
	if err != nil {
		return ""
	}
	return VerifiedHandle(ctx, h.ids, id)
}

// VerifiedHandle returns the handle that an account declares, if that handle resolves back to the
// account. Otherwise, it returns "".
func VerifiedHandle(ctx context.Context, ids Identities, id *identity.Identity) string {
	handle, err := id.DeclaredHandle()
	if err != nil {
		return ""
	}
	if owner, err := ids.ResolveHandle(ctx, handle.String()); err != nil || owner.DID != id.DID {
		return ""
	}
	return handle.String()
}
