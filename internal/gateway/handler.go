package gateway

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// askPath tells a proxy whether to obtain a certificate for the name in the parameter "domain".
	askPath = "/.infra/ask"
	// maxTokens limits the tokens of one request that are checked.
	maxTokens = 8
	// cookieSeconds is the lifetime of the cookie for a link that does not expire.
	cookieSeconds = 365 * 24 * 60 * 60
)

// reserved lists the directories that never reach a guest. Certificate authorities fetch the last two to
// validate a name, so a guest's host could use them to obtain a certificate.
var reserved = []string{"/.infra/", "/.well-known/acme-challenge/", "/.well-known/pki-validation/"}

// ServeHTTP answers a visitor's request. It logs nothing, because a request can contain a token.
func (g *Gateway) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	w := &recorder{ResponseWriter: rw}
	defer func() { w.count(errors.Is(context.Cause(ctx), context.Canceled)) }()
	select {
	case <-g.Ready():
	default:
		errNotReady.ServeHTTP(w, r)
		return
	}
	var refusal *proxy.Error
	switch dir := strings.ToLower(path.Clean(r.URL.Path)) + "/"; {
	case r.URL.Path == askPath && r.TLS == nil:
		if _, _, err := g.routes.find(hostname(r.URL.Query().Get("domain"))); err == errNotFound {
			refusal = err
		} else {
			w.WriteHeader(http.StatusOK)
		}
	case r.URL.Path == v1alpha1.RouteLoginPath:
		refusal = g.logIn(w, r)
	case r.TLS != nil && g.public.Certificates.ServeChallenge(w, r): // A proxy in front can redirect a challenge to HTTPS.
		w.status = http.StatusOK
	case slices.ContainsFunc(reserved, func(prefix string) bool { return strings.HasPrefix(dir, prefix) }):
		refusal = errNotFound
	default:
		refusal = g.forward(w, r.WithContext(ctx), &stream{visit: g.visitOf(r), cancel: cancel})
	}
	if refusal != nil {
		refuse(w, r, refusal)
	}
}

// forward sends a request to its guest, or returns the reason for refusing it. It holds the request during an outage.
func (g *Gateway) forward(w http.ResponseWriter, r *http.Request, s *stream) *proxy.Error {
	defer g.release(s)
	d := &delivery{gateway: g, ctx: r.Context(), stream: s, deadline: time.Now().Add(g.holdTimeout), harmless: proxy.Harmless(r)}
	for {
		if err := proxy.TakeSlot(r); err != nil { // Until then, the request does not count toward MaxRequests.
			return causeOf(r.Context())
		}
		down, refusal := g.open(r.Context(), s)
		switch {
		case refusal != nil:
			return refusal
		case down != nil:
			proxy.FreeSlot(r)
			refusal, d.repeat = d.await(down), true
		default:
			refusal = g.send(w, r, d)
		}
		if refusal != nil || !d.repeat {
			return refusal
		}
	}
}

// send makes one attempt to deliver a request.
func (g *Gateway) send(w http.ResponseWriter, r *http.Request, d *delivery) *proxy.Error {
	s := d.stream
	done, refusal := g.awaitTurn(r.Context(), s)
	if refusal != nil {
		return refusal
	}
	defer done()
	if d.repeat = s.pass != s.guest.key && g.isDown(s.service()); d.repeat { // The outage began while the request was queued.
		return nil
	}
	// Any other password belongs to the service. The zero time makes an expired link match too.
	if _, password, _ := r.BasicAuth(); validLink(s.route, hashAll(password), time.Time{}) != nil {
		r.Header.Del("Authorization")
	}
	s.site.proxy.ServeRoute(w, r, proxy.Route{
		Port: int(s.route.Port), Private: s.route.Access != v1alpha1.RoutePublic, AsLocalhost: s.route.AsLocalhost,
		SettleTime: d.settleTime(), Cautious: d.sent > 0 || d.trialOf != nil, Observer: d,
	})
	return nil
}

func refuse(w http.ResponseWriter, r *http.Request, refusal *proxy.Error) {
	switch {
	case refusal != errUnauthorized:
	case r.Header.Get("Service-Worker") == "script":
		servePassiveWorker(w)
		return
	case r.Header.Get("Sec-Fetch-Site") == "":
		// git sends its password only after a challenge. A browser would hide the page behind a dialog.
		w.Header().Set("WWW-Authenticate", `Basic realm="The password is the token of a link"`)
	}
	refusal.ServeHTTP(w, r)
}

// hostname returns the name in a Host header, in the form of a route's host.
func hostname(host string) string {
	return strings.TrimSuffix(strings.ToLower((&url.URL{Host: host}).Hostname()), ".")
}

// logIn moves a link's token from the URL to a cookie. The guest's page never runs at a URL with a token.
func (g *Gateway) logIn(w http.ResponseWriter, r *http.Request) *proxy.Error {
	host, token, now := hostname(r.Host), r.URL.Query().Get("token"), g.clock.Now()
	_, route, refusal := g.routes.find(host)
	if refusal != nil {
		return refusal
	}
	if link := validLink(route, hashAll(token), now); link != nil {
		//nolint:gosec // only the second cookie, for plain HTTP on localhost, lacks Secure
		cookie := http.Cookie{Name: proxy.Cookie, Value: token, Path: "/", MaxAge: cookieSeconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode}
		if link.ExpiresAt != nil {
			cookie.MaxAge = min(cookieSeconds, int(link.ExpiresAt.Sub(now).Seconds())+1)
		}
		http.SetCookie(w, &cookie)
		if g.plainLocalhost(r) {
			cookie.Name, cookie.Secure = proxy.LocalCookie, false
			http.SetCookie(w, &cookie)
		}
	} else if route.Access != v1alpha1.RoutePublic {
		return errUnauthorized
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	http.Redirect(w, r, "/", http.StatusSeeOther)
	return nil
}

// plainLocalhost reports whether a request is for NAME.localhost over HTTP. Several clients drop a
// Secure cookie in that case.
func (g *Gateway) plainLocalhost(r *http.Request) bool {
	return strings.HasSuffix("."+hostname(r.Host), ".localhost") && !g.trusted.HTTPS(r)
}

// visit contains the parts of a request that decide whether the gateway admits it.
type visit struct {
	host string
	// hashes are the hashes of the request's tokens.
	hashes []string
	// crossOrigin is true for a write or a WebSocket from another origin.
	crossOrigin bool
	// upgrade is true for a WebSocket, and for a connection of a TCP route.
	upgrade bool
}

func (g *Gateway) visitOf(r *http.Request) visit {
	_, password, _ := r.BasicAuth()
	tokens := []string{r.Header.Get(proxy.TokenHeader), password}
	for _, cookie := range r.Cookies() {
		if len(tokens) < maxTokens && (cookie.Name == proxy.Cookie || cookie.Name == proxy.LocalCookie && g.plainLocalhost(r)) {
			tokens = append(tokens, cookie.Value)
		}
	}
	checked, upgrade := *r, r.Header.Get("Upgrade") != ""
	if upgrade {
		checked.Method = http.MethodPost // a WebSocket can write
	}
	// CrossOriginProtection ignores the scheme if a browser omits Sec-Fetch-Site.
	if origin := r.Header.Get("Origin"); g.trusted.HTTPS(r) && strings.HasPrefix(origin, "http:") {
		checked.Host = ""
	}
	return visit{host: hostname(r.Host), hashes: hashAll(tokens...), upgrade: upgrade, crossOrigin: new(http.CrossOriginProtection).Check(&checked) != nil}
}

// hashAll returns the hashes of the tokens that are not empty.
func hashAll(tokens ...string) (hashes []string) {
	for _, token := range tokens {
		if token != "" {
			hashes = append(hashes, v1alpha1.HashRouteToken(token))
		}
	}
	return hashes
}
