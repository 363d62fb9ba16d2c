package oauth

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// Store is the storage that all replicas share.
type Store = atproto.SessionStore

// state is the stored part of a session.
type state struct {
	Tokens tokens `json:"tokens"`
	// LockedUntil is set while a replica refreshes the tokens.
	LockedUntil time.Time `json:"lockedUntil,omitzero"`
	// Extended is true if the lock has expired and another replica has added a grace period.
	Extended bool `json:"extended,omitempty"`

	revision int64
}

// vault keeps the state of one session in a Store, encrypted.
type vault struct {
	store  Store
	key    string
	cipher cipher.AEAD
	first  tokens
}

// newVault derives two values from the session's private key: the key under which the state is
// stored, and the encryption key.
func newVault(store Store, s *Session) (*vault, error) {
	keys, err := hkdf.Key(sha256.New, []byte(s.DPoPKey), nil, "infra-apiserver OAuth session", 48)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(keys[:32])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return &vault{store, hex.EncodeToString(keys[32:]), aead, s.Tokens}, err
}

// load returns the stored state, or the login's tokens if they have never been refreshed.
func (v *vault) load(ctx context.Context) (state, error) {
	sealed, revision, err := v.store.Load(ctx, v.key)
	if err != nil || revision == 0 {
		return state{Tokens: v.first}, storeError(err)
	}
	s := state{revision: revision}
	if plain, err := v.cipher.Open(nil, nil, sealed, nil); err != nil || json.Unmarshal(plain, &s) != nil {
		return s, fmt.Errorf("%w: the stored OAuth session is corrupt: log in again", atproto.ErrUnauthorized)
	}
	return s, nil
}

// swap saves s, unless the stored state has changed since s was loaded.
func (v *vault) swap(ctx context.Context, s state) (bool, error) {
	plain, err := json.Marshal(s)
	if err != nil {
		return false, err
	}
	saved, err := v.store.Swap(ctx, v.key, v.cipher.Seal(nil, nil, plain, nil), s.revision) //nolint:gosec // the cipher chooses a random nonce
	return saved, storeError(err)
}

// replace saves the tokens that a refresh returned, and removes the lock. It does nothing if the
// stored tokens differ from the tokens that were sent in the refresh.
func (v *vault) replace(ctx context.Context, sent, received tokens) error {
	for {
		s, err := v.load(ctx)
		if err != nil || s.Tokens != sent {
			return err
		}
		if saved, err := v.swap(ctx, state{Tokens: received, revision: s.revision}); saved || err != nil {
			return err
		}
	}
}

// storeError converts an error from the store to ErrUnavailable. It hides the original error type.
// Otherwise a caller could mistake the store's error for the result of its own request.
func storeError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: failed to access the stored OAuth session: %s", atproto.ErrUnavailable, err.Error())
}
