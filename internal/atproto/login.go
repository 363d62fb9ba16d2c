package atproto

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// LoginOptions configures Login. All fields are optional.
type LoginOptions struct {
	// AllowPrivate lets the PDS be at a private or loopback address. It is
	// ignored when HTTP is set.
	AllowPrivate bool
	// TrustPDS reads the account's signing key from the PDS instead of a DID directory. It is
	// intended for the embedded PDS. See PDSIdentity.
	TrustPDS bool
	// HTTP and the following fields have the same meaning as in Config.
	HTTP    *http.Client
	PLCURL  string
	Keys    KeyResolver
	Budget  *budget.Budget
	Clock   clock.WithTicker
	Timeout time.Duration
	Observe func(method string, status int, took time.Duration)
}

// Login opens a session and returns a client for the session's account.
func Login(ctx context.Context, pds string, creds Credentials, o LoginOptions) (*Client, error) {
	if o.HTTP == nil {
		o.HTTP = pdsnet.NewHTTPClient(o.AllowPrivate)
	}
	cfg := Config{
		PDS: pds, DID: anyDID, HTTP: o.HTTP, PLCURL: o.PLCURL, Keys: o.Keys, Budget: o.Budget, Clock: o.Clock,
		Timeout: o.Timeout, Observe: o.Observe,
	}
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	s, err := newRPC(cfg).createSession(ctx, cfg.DID, creds)
	if err != nil {
		return nil, fmt.Errorf("log in as %s: %w", creds.Identifier, err)
	}
	cfg.DID = s.DID
	if o.Keys == nil && o.TrustPDS {
		cfg.Keys = NewKeys(&PDSIdentity{rpc: newRPC(cfg)}, cfg.Clock)
	}
	if cfg, err = cfg.complete(); err != nil {
		return nil, fmt.Errorf("log in as %s at %s: %w: %w", creds.Identifier, cfg.PDS, ErrBadData, err)
	}
	auth := newPasswordAuth(newRPC(cfg), cfg, creds)
	if err := auth.adopt(ctx, s); err != nil {
		return nil, err
	}
	cfg.Auth = auth
	return NewClient(cfg)
}

// At returns a client that uses the same session at another server. An entryway issues the sessions
// of the PDSes behind it.
func (c *Client) At(pds string) (*Client, error) {
	cfg := c.cfg
	cfg.PDS, cfg.Budget = pds, nil
	return NewClient(cfg)
}

// UsesMainPassword reports whether Login was given the account's own password instead of an app
// password. It returns false if the access token does not reveal its scope.
func (c *Client) UsesMainPassword() bool {
	auth, ok := c.cfg.Auth.(*PasswordAuth)
	if !ok {
		return false
	}
	token, _ := auth.token()
	return scopeOf(token) == scopeMainPassword
}

// anyDID is a placeholder for calls whose account is not known, such as a login.
const anyDID = "did:plc:unknown"
