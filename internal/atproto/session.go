package atproto

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"strings"
)

// The scope of an access token shows which kind of password opened the session.
const (
	scopeMainPassword          = "com.atproto.access"
	scopeAppPassword           = "com.atproto.appPass"
	scopePrivilegedAppPassword = "com.atproto.appPassPrivileged"
)

// scopeOf returns the scope of an access token, or "" if the token does not reveal it.
func scopeOf(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	payload, _, _ := strings.Cut(rest, ".")
	var claims struct{ Scope string }
	data, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil || json.Unmarshal(data, &claims) != nil {
		return ""
	}
	return claims.Scope
}

// session is the response of createSession, refreshSession and getSession in com.atproto.server.
type session struct {
	DID        string `json:"did"`
	Handle     string `json:"handle"`
	AccessJwt  string `json:"accessJwt"`
	RefreshJwt string `json:"refreshJwt"`
}

// createSessionInput is the body of com.atproto.server.createSession.
type createSessionInput struct {
	Identifier string `json:"identifier"`
	Password   string `json:"password"`
}

// createSession logs in. It does not retry, because the PDS limits the number of logins.
func (r *rpc) createSession(ctx context.Context, did string, creds Credentials) (session, error) {
	var out session
	err := r.call(ctx, &call{
		method: "com.atproto.server.createSession", post: true, did: did, prerequisite: true, secret: true,
		body: createSessionInput(creds), out: &out,
	})
	return out, err
}

// refreshSession exchanges a refresh token for new tokens. The PDS accepts the old token for a
// grace period, so a lost response is harmless.
func (r *rpc) refreshSession(ctx context.Context, did, refreshJwt string) (session, error) {
	var out session
	err := r.call(ctx, &call{
		method: "com.atproto.server.refreshSession", post: true, did: did, prerequisite: true, secret: true,
		header: http.Header{"Authorization": {"Bearer " + refreshJwt}}, out: &out,
	})
	return out, err
}

// deleteSession ends the session of a refresh token.
func (r *rpc) deleteSession(ctx context.Context, did, refreshJwt string) error {
	return r.call(ctx, &call{
		method: "com.atproto.server.deleteSession", post: true, did: did, prerequisite: true, secret: true,
		header:  http.Header{"Authorization": {"Bearer " + refreshJwt}},
		consume: func(body io.Reader) error { _, err := io.Copy(io.Discard, body); return err },
	})
}
