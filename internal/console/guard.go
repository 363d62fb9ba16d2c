package console

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// CodeLifetime is how long the code in a URL is valid.
const CodeLifetime = 2 * time.Minute

// maxRequest limits the body of a request and each message from the page, in bytes.
const maxRequest = 256 << 10

// pagePolicy allows only the console's own files and connections. Older browsers do not match a
// WebSocket with 'self', so the policy ends with the WebSocket's origin.
const pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; frame-src 'self'; frame-ancestors 'none'; " +
	"base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'; connect-src 'self' ws://"

// auth exchanges single-use codes for the token of this process.
type auth struct {
	clock clock.PassiveClock
	token string

	mu sync.Mutex
	// codes maps the hash of each unused code to its deadline. The hash makes the timing of a lookup useless.
	codes map[[sha256.Size]byte]time.Time
}

func newAuth(c clock.PassiveClock) *auth {
	var token [32]byte
	_, _ = rand.Read(token[:]) // Read never fails.
	return &auth{clock: c, token: hex.EncodeToString(token[:]), codes: map[[sha256.Size]byte]time.Time{}}
}

func (a *auth) newCode() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	code, now := rand.Text(), a.clock.Now()
	maps.DeleteFunc(a.codes, func(_ [sha256.Size]byte, deadline time.Time) bool { return awake.Reached(deadline, now) })
	a.codes[sha256.Sum256([]byte(code))] = now.Add(CodeLifetime)
	return code
}

func (a *auth) login(_ *http.Request, l *Login) (*Session, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	hash := sha256.Sum256([]byte(l.Code))
	deadline, issued := a.codes[hash]
	delete(a.codes, hash)
	if !issued || awake.Reached(deadline, a.clock.Now()) {
		return nil, failf(http.StatusUnauthorized, "this link was already used or has expired: press Enter in the console's terminal to get another")
	}
	return &Session{Token: a.token}, nil
}

// admits reports whether a request has the token. A cookie never counts, because a browser sends
// cookies to every port of a host.
func (a *auth) admits(r *http.Request) bool {
	token, found := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	for _, protocol := range websocket.Subprotocols(r) {
		if !found {
			token, found = strings.CutPrefix(protocol, "token.")
		}
	}
	return found && subtle.ConstantTimeCompare([]byte(token), []byte(a.token)) == 1
}

// guard rejects requests from other sites and other users, and sets the security headers.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.handlers.RLock()
		defer s.handlers.RUnlock()
		h := w.Header()
		h.Set("Content-Security-Policy", pagePolicy+s.host)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin") // With no-referrer, a browser can send "Origin: null".
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		api, origin := strings.HasPrefix(r.URL.Path, "/api/"), r.Header.Get("Origin")
		needsOrigin := r.Method != http.MethodGet && r.Method != http.MethodHead || r.Header.Get("Upgrade") != "" || api && origin != ""
		switch {
		case r.Host != s.host:
			writeFailure(w, failf(http.StatusMisdirectedRequest, "the console answers only at %s: open the link that it has printed", s.origin()))
		case needsOrigin && origin != s.origin():
			writeFailure(w, failf(http.StatusForbidden, "the request does not come from the console's page"))
		case api && r.URL.Path != "/api/login" && !s.auth.admits(r):
			writeFailure(w, failf(http.StatusUnauthorized, "this page is not logged in: press Enter in the console's terminal, and open the link"))
		default:
			r.Body = http.MaxBytesReader(w, r.Body, maxRequest)
			next.ServeHTTP(w, r)
		}
	})
}
