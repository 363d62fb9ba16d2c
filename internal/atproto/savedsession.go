package atproto

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"sync"
	"time"

	"k8s.io/klog/v2"
)

const (
	// keyIterations is the work factor for deriving the encryption key from a password that a person
	// may have chosen. It slows down an attacker who has a copy of the store and tries to guess the password.
	keyIterations = 100_000
	// sessionStoreTimeout limits each access to the store. It is short because a failure costs only
	// an additional login.
	sessionStoreTimeout = 5 * time.Second
)

// generatedPassword matches the passwords that the embedded PDS generates, which have 130 random bits.
var generatedPassword = regexp.MustCompile(`^pw-[a-z2-7]{26}$`)

// SessionStore is storage for sessions that all replicas share.
type SessionStore interface {
	// Load returns a value and its revision. The revision is 0 if the key does not exist.
	Load(ctx context.Context, key string) (value []byte, revision int64, err error)
	// Swap writes a value if the key still has the given revision, and reports whether the value
	// was written.
	Swap(ctx context.Context, key string, value []byte, revision int64) (bool, error)
}

// savedSession keeps the refresh token of a password session, encrypted with the password. Its methods do nothing
// on a nil receiver. A failure is only logged, because a login can replace the saved token.
//
// Unlike an OAuth session, it needs no lock, because its refresh token stays valid for a while after its use.
type savedSession struct {
	store SessionStore
	key   string
	// generated is true if the embedded PDS has generated the password.
	generated bool
	// Both ciphers derive their key from the password on first use. That takes tens of milliseconds
	// for the stretched cipher, so a password that is known to be random gets the fast one.
	// Stretching the passwords of 1,000 workspaces would add a minute to each start.
	fast, stretched lazyCipher
}

type lazyCipher func() (cipher.AEAD, error)

func newLazyCipher(deriveKey func() ([]byte, error)) lazyCipher {
	return sync.OnceValues(func() (cipher.AEAD, error) {
		key, err := deriveKey()
		if err != nil {
			return nil, err
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		return cipher.NewGCMWithRandomNonce(block)
	})
}

// SaveIn keeps the session in a store, so that the session survives a restart of the process. This
// matters because a PDS allows few logins per day. The session can be resumed only with the same
// password, and only at the PDS that issued it. The argument "name" distinguishes several
// credentials of one account. Call SaveIn before the first use.
func (a *PasswordAuth) SaveIn(store SessionStore, name string) {
	id := sha256.Sum256([]byte(a.rpc.host + " " + a.did + " " + name))
	a.saved = &savedSession{
		store:     store,
		key:       "password-" + hex.EncodeToString(id[:16]),
		generated: generatedPassword.MatchString(a.creds.Password),
		fast: newLazyCipher(func() ([]byte, error) {
			return hkdf.Key(sha256.New, []byte(a.creds.Password), id[:], "saved session", 32)
		}),
		stretched: newLazyCipher(func() ([]byte, error) {
			return pbkdf2.Key(sha256.New, a.creds.Password, id[:], keyIterations, 32)
		}),
	}
}

// load returns the saved refresh token, or "" if there is none for this password.
func (s *savedSession) load(ctx context.Context) string {
	if s == nil {
		return ""
	}
	token, err := s.read(ctx)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to read the saved session, so an additional login may be required")
	}
	return token
}

func (s *savedSession) read(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, sessionStoreTimeout)
	defer cancel()
	sealed, _, err := s.store.Load(ctx, s.key)
	if err != nil || len(sealed) == 0 {
		return "", err
	}
	// The value does not name its cipher, but only the right key opens it.
	for _, candidate := range []lazyCipher{s.fast, s.stretched} {
		aead, err := candidate()
		if err != nil {
			return "", err
		}
		if token, err := aead.Open(nil, nil, sealed, nil); err == nil {
			return string(token), nil
		}
	}
	return "", nil // The password has changed.
}

// save replaces the saved refresh token. If another replica writes at the same time, either token will do.
func (s *savedSession) save(ctx context.Context, tokens session) {
	if s == nil {
		return
	}
	if err := s.write(ctx, tokens); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to save the session, so an additional login may be required")
	}
}

func (s *savedSession) write(ctx context.Context, tokens session) error {
	chosen := s.stretched
	if scope := scopeOf(tokens.AccessJwt); s.generated || scope == scopeAppPassword || scope == scopePrivilegedAppPassword {
		chosen = s.fast
	}
	aead, err := chosen()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sessionStoreTimeout)
	defer cancel()
	_, revision, err := s.store.Load(ctx, s.key)
	if err != nil {
		return err
	}
	_, err = s.store.Swap(ctx, s.key, aead.Seal(nil, nil, []byte(tokens.RefreshJwt), nil), revision) //nolint:gosec // the cipher chooses a random nonce
	return err
}
