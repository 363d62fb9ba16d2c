package proxy

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"slices"
	"strings"
)

// These names carry the token of a private route. A guest can neither read nor set them.
const (
	// Cookie is the cookie that a login sets.
	Cookie = "__Host-infra"
	// LocalCookie replaces Cookie for NAME.localhost in clients that reject a Secure cookie over HTTP.
	LocalCookie = "infra-localhost"
	// TokenHeader is the header that scripts send.
	TokenHeader = "X-Infra-Token"
	// LoginPath is the path of a link, whose query contains the token.
	LoginPath = "/.infra/login"
)

// Trusted lists the proxies whose X-Forwarded-* headers are accepted. An empty list accepts none.
type Trusted []netip.Prefix

// ParseTrusted parses IP addresses and CIDR ranges.
func ParseTrusted(values []string) (Trusted, error) {
	var trusted Trusted
	for _, value := range values {
		prefix, err := netip.ParsePrefix(value)
		if address, addressErr := netip.ParseAddr(value); addressErr == nil {
			prefix, err = address.Unmap().Prefix(address.Unmap().BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("%q is invalid: use an IP address or a CIDR range, such as 10.0.0.0/8", value)
		}
		trusted = append(trusted, prefix)
	}
	return trusted, nil
}

// sent reports whether a trusted proxy sent the request. A TLS listener faces the internet, so it trusts no peer.
func (t Trusted) sent(r *http.Request) bool {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && r.TLS == nil && t.contains(peer.Addr())
}

func (t Trusted) contains(address netip.Addr) bool {
	return slices.ContainsFunc(t, func(p netip.Prefix) bool { return p.Contains(address.Unmap().WithZone("")) })
}

// HTTPS reports whether the server or a trusted proxy received the request over HTTPS.
func (t Trusted) HTTPS(r *http.Request) bool {
	return r.TLS != nil || t.sent(r) && r.Header.Get("X-Forwarded-Proto") == "https"
}

// origin returns the origin at which the visitor sent a request.
func (t Trusted) origin(r *http.Request) string {
	if t.HTTPS(r) {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// setForwarded tells the guest where a request came from, and removes what a visitor may have forged.
func (t Trusted) setForwarded(pr *httputil.ProxyRequest) {
	for name := range pr.Out.Header {
		// CGI and its successors do not distinguish an underscore from a hyphen.
		if n := strings.ToLower(strings.ReplaceAll(name, "_", "-")); strings.HasPrefix(n, "x-forwarded-") || n == "x-real-ip" {
			delete(pr.Out.Header, name)
		}
	}
	if !t.sent(pr.In) {
		pr.SetXForwarded()
		return
	}
	pr.Out.Header["X-Forwarded-For"] = pr.In.Header["X-Forwarded-For"]
	pr.SetXForwarded() // appends the proxy's address
	for name, values := range pr.In.Header {
		if strings.HasPrefix(name, "X-Forwarded-") && name != "X-Forwarded-For" && !strings.Contains(name, "_") {
			pr.Out.Header[name] = values
		}
	}
}

// setRealIP names the visitor, who precedes the trusted proxies in X-Forwarded-For. The visitor can forge earlier entries.
func (t Trusted) setRealIP(h http.Header) {
	for i, entry := range slices.Backward(strings.Split(h.Get("X-Forwarded-For"), ",")) {
		address, err := netip.ParseAddr(strings.TrimSpace(entry))
		if err != nil {
			return
		}
		if i == 0 || !t.contains(address) {
			h.Set("X-Real-IP", address.WithZone("").String())
			return
		}
	}
}

// removeCredentials removes tokens from a request. Other cookies keep their exact text.
func removeCredentials(h http.Header) {
	h.Del(TokenHeader)
	if strings.Contains(h.Get("Referer"), LoginPath) {
		h.Del("Referer")
	}
	cookies := slices.DeleteFunc(strings.Split(strings.Join(h["Cookie"], "; "), ";"), isOurs)
	h.Del("Cookie")
	if kept := strings.TrimSpace(strings.Join(cookies, ";")); kept != "" {
		h.Set("Cookie", kept)
	}
}

// filterCookies drops each cookie that could replace a token, and removes any unlisted Domain attribute, with which a
// cookie would reach other names. It does not use the parser of net/http, which rejects cookies that browsers accept.
func filterCookies(h http.Header, domains CookieDomains) {
	var kept []string
	for _, line := range h["Set-Cookie"] {
		if parts := strings.Split(line, ";"); !isOurs(parts[0]) {
			attributes := slices.DeleteFunc(parts[1:], domains.forbids)
			kept = append(kept, strings.Join(slices.Concat(parts[:1], attributes), ";"))
		}
	}
	h["Set-Cookie"] = kept
}

// isOurs reports whether NAME=VALUE is a token's cookie. A browser returns the nameless cookie
// "=NAME=VALUE" as "NAME=VALUE".
func isOurs(pair string) bool {
	pair = strings.TrimLeft(pair, "= \t")
	return hasName(pair, Cookie) || hasName(pair, LocalCookie)
}

func hasName(pair, want string) bool {
	name, _, _ := strings.Cut(pair, "=")
	return strings.EqualFold(strings.TrimSpace(name), want)
}
