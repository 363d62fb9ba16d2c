package devpds

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
)

// account is the stored state of an account. A value is immutable once other goroutines can read
// it. To change an account, the server replaces the value with a modified copy.
type account struct {
	DID, Handle, Email string
	Password           passwordHash
	AppPasswords       []appPassword `json:",omitempty"`
	CreatedAt          time.Time
	// DeactivatedAt is zero while the account is active.
	DeactivatedAt time.Time
	// TakedownRef is empty unless the account is taken down.
	TakedownRef string `json:",omitempty"`
	// SigningKey is the repository's private K-256 key.
	SigningKey []byte
}

// appPassword is a password whose sessions cannot manage the account.
type appPassword struct {
	Name       string
	Privileged bool
	CreatedAt  time.Time
	Password   passwordHash
}

// clone returns a copy that the caller can modify.
func (a *account) clone() *account {
	c := *a
	c.AppPasswords = append([]appPassword(nil), a.AppPasswords...)
	return &c
}

// status returns the account's status for com.atproto.sync.subscribeRepos#account. It is empty if
// the account is active.
func (a *account) status() string {
	switch {
	case a == nil:
		return "deleted"
	case a.TakedownRef != "":
		return "takendown"
	case !a.DeactivatedAt.IsZero():
		return "deactivated"
	default:
		return ""
	}
}

// key parses the account's signing key.
func (a *account) key() (*atcrypto.PrivateKeyK256, error) {
	k, err := atcrypto.ParsePrivateBytesK256(a.SigningKey)
	if err != nil {
		return nil, fmt.Errorf("signing key of %s: %w", a.DID, err)
	}
	return k, nil
}

// newDID derives a DID from a signing key and a handle. It has the syntax of a did:plc, with 24
// base32 characters of a SHA-256 hash. Only this server can resolve it.
func newDID(publicKey, handle string) string {
	sum := sha256.Sum256([]byte(publicKey + "\x00" + handle))
	return "did:plc:" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:24])
}

// accountIndex indexes accounts by DID and by handle.
type accountIndex struct {
	byDID    map[string]*account
	byHandle map[string]*account
}

// put adds or replaces an account.
func (x *accountIndex) put(a *account) {
	if old := x.byDID[a.DID]; old != nil {
		delete(x.byHandle, old.Handle)
	}
	x.byDID[a.DID], x.byHandle[a.Handle] = a, a
}

// find returns the account with this handle or DID, even if it is inactive. It returns nil if there
// is none.
func (x *accountIndex) find(handleOrDID string) *account {
	if strings.HasPrefix(handleOrDID, "did:") {
		return x.byDID[handleOrDID]
	}
	return x.byHandle[strings.ToLower(handleOrDID)]
}

// byEmail returns the account with this email address, or nil.
func (x *accountIndex) byEmail(email string) *account {
	for _, a := range x.byDID {
		if strings.EqualFold(a.Email, email) {
			return a
		}
	}
	return nil
}

// randomText returns n random characters from [a-z2-7], with 5 bits of entropy each.
func randomText(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	for i := range b {
		b[i] = "abcdefghijklmnopqrstuvwxyz234567"[b[i]&31]
	}
	return string(b)
}
