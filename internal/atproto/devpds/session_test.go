package devpds

import (
	"testing"
	"time"
)

// TestTokensExpire checks when tokens expire, and which error each expired token causes.
func TestTokensExpire(t *testing.T) {
	now := newFakeClock()
	s, c := memory(t, Config{Clock: now, AccessTTL: time.Minute, RefreshTTL: time.Hour})
	login := c.post("com.atproto.server.createSession", object{"identifier": c.did, "password": s.Accounts()[0].Password}).want(t, 200, "")
	refresh := &caller{t: t, h: c.h, base: c.base, token: login.text("refreshJwt")}

	c.get("com.atproto.server.getSession").want(t, 200, "")
	now.step(time.Minute + time.Second)
	r := c.put("a", object{}).want(t, 400, "ExpiredToken")
	if r.text("message") != "Token has expired" {
		t.Errorf("message %q, want Token has expired", r.text("message"))
	}
	next := refresh.post("com.atproto.server.refreshSession", nil).want(t, 200, "")
	c.token = next.text("accessJwt")
	c.put("a", object{}).want(t, 200, "")

	// A used refresh token stays valid for a grace period. Using it again must return a token with
	// the same ID as the token that the first refresh returned.
	again := refresh.post("com.atproto.server.refreshSession", nil).want(t, 200, "")
	if tokenID(t, s, again) != tokenID(t, s, next) {
		t.Error("a used refresh token gave another successor")
	}
	now.step(time.Hour)
	refresh.post("com.atproto.server.refreshSession", nil).want(t, 400, "ExpiredToken")
	refresh.token = next.text("refreshJwt")
	refresh.post("com.atproto.server.refreshSession", nil).want(t, 400, "ExpiredToken")
	refresh.post("com.atproto.server.deleteSession", nil).want(t, 200, "")
}

// In this test, a refresh token is exchanged for a new one. After the grace period, the old token
// must be revoked, and the new token must still work.
func TestRefreshRotates(t *testing.T) {
	now := newFakeClock()
	s, c := memory(t, Config{Clock: now})
	login := c.post("com.atproto.server.createSession", object{"identifier": c.did, "password": s.Accounts()[0].Password})
	first := &caller{t: t, h: c.h, base: c.base, token: login.text("refreshJwt")}
	second := *first
	second.token = first.post("com.atproto.server.refreshSession", nil).want(t, 200, "").text("refreshJwt")
	now.step(refreshGrace + time.Second)
	r := first.post("com.atproto.server.refreshSession", nil).want(t, 400, "ExpiredToken")
	if r.text("message") != "Token has been revoked" {
		t.Errorf("message %q, want Token has been revoked", r.text("message"))
	}
	second.post("com.atproto.server.refreshSession", nil).want(t, 200, "")
	if _, kept := s.token(mustParse(t, s, first.token).ID); kept {
		t.Error("an expired refresh token is kept")
	}
}

// TestForeignTokens checks that the server rejects another server's token, a truncated token and an
// unsigned token.
func TestForeignTokens(t *testing.T) {
	other, stranger := memory(t, Config{})
	_, c := memory(t, Config{})
	for name, token := range map[string]string{
		"another server's": stranger.token,
		"truncated":        c.token[:len(c.token)-2],
		"none algorithm":   "eyJhbGciOiJub25lIn0.e30.",
	} {
		probe := *c
		probe.token = token
		if r := probe.get("com.atproto.server.getSession"); r.status != 400 || r.text("error") != "InvalidToken" {
			t.Errorf("%s token: got %d %s, want 400 InvalidToken", name, r.status, r.raw)
		}
	}
	if other.AdminPassword() == "" {
		t.Error("no administrator's password")
	}
}

// tokenID returns the ID of the refresh token in a response.
func tokenID(t *testing.T, s *Server, a xrpcResponse) string {
	t.Helper()
	return mustParse(t, s, a.text("refreshJwt")).ID
}

func mustParse(t *testing.T, s *Server, token string) *claims {
	t.Helper()
	c, err := s.parseToken(token, typeRefresh, []string{scopeRefresh}, true)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
