package oauth

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	indigo "github.com/bluesky-social/indigo/atproto/auth/oauth"
	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// These are the maximum lifetimes of a session in the reference PDS. A refresh does not extend
// them. The protocol does not report these lifetimes.
const (
	publicLifetime       = 14 * 24 * time.Hour
	confidentialLifetime = 730 * 24 * time.Hour
)

// ExpiryWarning is how long before its end a session needs attention. The alert
// InfraAPIServerSessionExpiring uses the same duration.
const ExpiryWarning = 5 * 24 * time.Hour

// errInvalidSession has a fixed message, because the session is secret.
var errInvalidSession = errors.New("not a valid OAuth session: log in again to replace it")

// Session is the result of a login. It contains private keys, so formatting it prints only the
// account.
type Session struct {
	// DID identifies the account. PDS is the only server that receives the session's tokens.
	DID string `json:"did"`
	PDS string `json:"pds"`
	// ExpiresAt is when the PDS is expected to end the session.
	ExpiresAt time.Time `json:"expiresAt"`
	// Issuer and TokenEndpoint identify the authorization server.
	Issuer        string `json:"issuer"`
	TokenEndpoint string `json:"tokenEndpoint"`
	// ClientID identifies the OAuth client. ClientKey is its private key, or empty for a public client.
	ClientID  string `json:"clientId"`
	ClientKey string `json:"clientKey,omitempty"`
	// DPoPKey is the private key to which the tokens are bound.
	DPoPKey string `json:"dpopKey"`
	// Tokens are the tokens from the login. After the first refresh, only the Store contains valid
	// tokens.
	Tokens tokens `json:"tokens"`
}

type tokens struct {
	Access  string `json:"access"`
	Refresh string `json:"refresh"`
}

// Format implements fmt.Formatter. It hides the keys and tokens.
func (s Session) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "OAuth session of %s", s.DID) }

// ParseSession decodes and validates the JSON form of a Session.
func ParseSession(data []byte) (*Session, error) {
	s := &Session{}
	if json.Unmarshal(data, s) != nil || s.Tokens.Access == "" || s.Tokens.Refresh == "" || s.TokenEndpoint == "" || s.ExpiresAt.IsZero() {
		return nil, errInvalidSession
	}
	_, didErr := syntax.ParseDID(s.DID)
	_, clientErr := s.client()
	pds, pdsErr := pdsnet.NormalizeHost(s.PDS)
	if s.PDS = pds; errors.Join(didErr, clientErr, pdsErr) != nil {
		return nil, errInvalidSession
	}
	return s, nil
}

// client converts the session to indigo's type, without the tokens.
func (s *Session) client() (*indigo.ClientSession, error) {
	key, err := atcrypto.ParsePrivateMultibase(s.DPoPKey)
	if err != nil {
		return nil, err
	}
	config := &indigo.ClientConfig{ClientID: s.ClientID}
	if s.ClientKey != "" {
		if err := setClientKey(config, s.ClientKey); err != nil {
			return nil, err
		}
	}
	return &indigo.ClientSession{
		Config: config, DPoPPrivateKey: key,
		Data: &indigo.ClientSessionData{AuthServerURL: s.Issuer, AuthServerTokenEndpoint: s.TokenEndpoint},
	}, nil
}
