package atproto

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/bluesky-social/indigo/atproto/repo"
	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// After an account moves to another PDS, its head commit is still signed with its previous key
// until the next write. The did:plc directory records all keys of an account. A did:web has no
// history.

// maxAuditLog limits the size of an account's did:plc audit log, in bytes. Real entries exceed that
// size before there are maxAuditEntries of them.
const maxAuditLog, maxAuditEntries = 2 << 20, 4096

// historyTTL is how long an account's PDS and former keys are cached.
const historyTTL = 5 * time.Minute

// FormerKeySource is an IdentitySource that also provides the earlier signing keys of an account.
type FormerKeySource interface {
	// FormerKeys returns the keys that an account has used. The result is empty if they are
	// unknown.
	FormerKeys(ctx context.Context, did string) ([]atcrypto.PublicKey, error)
}

var _ FormerKeySource = (*DIDResolver)(nil)

// FormerKeys implements FormerKeySource.
func (r *DIDResolver) FormerKeys(ctx context.Context, did string) ([]atcrypto.PublicKey, error) {
	d, err := syntax.ParseDID(did)
	if err != nil || d.Method() != "plc" {
		return nil, nil //nolint:nilerr // only a valid did:plc has a history
	}
	document, err := r.documentURL(d)
	if err != nil {
		return nil, err
	}
	b, err := r.get(ctx, document+"/log/audit", maxAuditLog)
	if err != nil {
		return nil, fmt.Errorf("former keys of %s: %w", did, err)
	}
	var log [maxAuditEntries]struct {
		Nullified bool
		Operation struct {
			SigningKey          string // used by the legacy operation format
			VerificationMethods map[string]string
		}
	}
	if err := json.Unmarshal(b, &log); err != nil {
		return nil, fmt.Errorf("former keys of %s: %w: %w", did, ErrBadData, err)
	}
	var keys []atcrypto.PublicKey
	for _, e := range &log {
		text := e.Operation.VerificationMethods["atproto"]
		if text == "" {
			text = e.Operation.SigningKey
		}
		if key, err := atcrypto.ParsePublicDIDKey(text); err == nil && !e.Nullified {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// signedBeforeMigration reports whether a commit was imported when the account moved to this PDS.
// Two conditions must hold. The DID document must list this PDS, and the commit must be signed with
// one of the account's former keys.
func (c *Client) signedBeforeMigration(ctx context.Context, commit *repo.Commit) bool {
	keys, ok := c.cfg.Keys.(*Keys)
	if !ok {
		return false
	}
	home, former, err := keys.history(ctx, c.cfg.DID)
	if err != nil || home != c.cfg.PDS {
		return false
	}
	for _, key := range former {
		if commit.VerifySignature(key) == nil {
			return true
		}
	}
	return false
}

// history returns an account's PDS and former keys. The result is cached in the same entry as the
// account's current key.
func (k *Keys) history(ctx context.Context, did string) (home string, former []atcrypto.PublicKey, err error) {
	source, ok := k.source.(FormerKeySource)
	if !ok {
		return "", nil, nil
	}
	now := k.clock.Now()
	k.mu.Lock()
	if c := k.cached(did); c != nil && c.home != "" && awake.Elapsed(c.historyAt, now) < historyTTL {
		defer k.mu.Unlock()
		return c.home, c.former, nil
	}
	if c := k.cached(did); c != nil && now.Before(c.retryAt) {
		defer k.mu.Unlock()
		return "", nil, c.err
	}
	k.mu.Unlock()
	ident, err := k.source.Resolve(ctx, did)
	if err != nil {
		return "", nil, err
	}
	if home, err = pdsnet.NormalizeHost(ident.PDSEndpoint()); err != nil {
		return "", nil, err
	}
	if former, err = source.FormerKeys(ctx, did); err != nil && !errors.Is(err, ErrRepoNotFound) {
		return "", nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if c := k.cached(did); c != nil {
		c.home, c.former, c.historyAt = home, former, now
	}
	return home, former, nil
}
