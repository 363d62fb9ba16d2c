package atproto

import (
	"context"
	"fmt"
	"net/http"
)

// Auth adds the account's credentials to requests. NewPasswordAuth and package oauth
// provide implementations, which are safe for concurrent use.
type Auth interface {
	// Authorize adds credentials to req. If there is no session, it opens one first. The returned
	// generation number identifies the credentials that were used.
	Authorize(ctx context.Context, req *http.Request) (generation uint64, err error)
	// Renew replaces credentials that the PDS has rejected. The generation number identifies the
	// rejected credentials. If they were already replaced, Renew returns immediately, so that
	// concurrent callers with the same expired token cause only one refresh.
	Renew(ctx context.Context, generation uint64) error
}

// NonceAuth is an Auth that signs requests with a nonce from the PDS (RFC 9449).
type NonceAuth interface {
	Auth
	// SetNonce is called with the DPoP-Nonce header of each response that has one.
	SetNonce(nonce string)
}

// Credentials are used to open a password session. Formatting them prints only the identifier.
type Credentials struct {
	// Identifier is the account's handle or DID.
	Identifier string
	// Password is the account's password or an app password.
	Password string
}

// String returns the identifier and hides the password.
func (c Credentials) String() string { return c.Identifier + " (password hidden)" }

// GoString hides the password in %#v too.
func (c Credentials) GoString() string { return c.String() }

// Format hides the password for all other formatting verbs.
func (c Credentials) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(c.String())) }
