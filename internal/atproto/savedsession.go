package atproto

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"sync"
	"time"

	"k8s.io/klog/v2"
)

const (
	// keyIterations is the work factor for deriving the encryption key from the password. It slows
	// down an attacker who has a copy of the store and tries to guess the password.
	keyIterations = 100_000
	// sessionStoreTimeout limits each access to the store. It is short because a failure costs only
	// an additional login.
	sessionStoreTimeout = 5 * time.Second
)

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
type savedSession struct {
	store  SessionStore
	key    string
	cipher func() (cipher.AEAD, error)
}

// SaveIn keeps the session in a store, so that the session survives a restart of the process. This
// matters because a PDS allows few logins per day. The session can be resumed only with the same
// password, and only at the PDS that issued it. The argument "name" distinguishes several
// credentials of one account. Call SaveIn before the first use.
func (a *PasswordAuth) SaveIn(store SessionStore, name string) {
	id := sha256.Sum256([]byte(a.rpc.host + " " + a.did + " " + name))
	a.saved = &savedSession{store: store, key: "password-" + hex.EncodeToString(id[:16]), cipher: sync.OnceValues(func() (cipher.AEAD, error) {
		key, err := pbkdf2.Key(sha256.New, a.creds.Password, id[:], keyIterations, 32)
		if err != nil {
			return nil, err
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		return cipher.NewGCMWithRandomNonce(block)
	})}
}

// load returns the saved refresh token, or "" if there is none for this password.
func (s *savedSession) load(ctx context.Context) (token string) {
	s.use(ctx, func(_ context.Context, aead cipher.AEAD, sealed []byte, _ int64) error {
		plain, _ := aead.Open(nil, nil, sealed, nil) // decryption fails if the password has changed
		token = string(plain)
		return nil
	})
	return token
}

// save replaces the saved refresh token. If another replica writes at the same time, either token will do.
func (s *savedSession) save(ctx context.Context, token string) {
	s.use(ctx, func(ctx context.Context, aead cipher.AEAD, _ []byte, revision int64) error {
		_, err := s.store.Swap(ctx, s.key, aead.Seal(nil, nil, []byte(token), nil), revision) //nolint:gosec // the cipher chooses a random nonce
		return err
	})
}

func (s *savedSession) use(ctx context.Context, do func(ctx context.Context, aead cipher.AEAD, sealed []byte, revision int64) error) {
	if s == nil {
		return
	}
	aead, err := s.cipher()
	ctx, cancel := context.WithTimeout(ctx, sessionStoreTimeout)
	defer cancel()
	var sealed []byte
	var revision int64
	if err == nil {
		sealed, revision, err = s.store.Load(ctx, s.key)
	}
	if err == nil {
		err = do(ctx, aead, sealed, revision)
	}
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to access the saved session, so an additional login may be required")
	}
}
