package proxy

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCookieKeepsOnlyAListedDomain(t *testing.T) {
	domains, err := ParseCookieDomains([]string{".Apps.example.net"})
	require.NoError(t, err)
	for sent, want := range map[string][]string{
		"a=1; Domain=apps.example.net; Secure":           {"a=1; Domain=apps.example.net; Secure"},
		"a=1; domain = .APPS.example.net":                {"a=1; domain = .APPS.example.net"},
		"a=1; Domain=example.net":                        {"a=1"},
		"a=1; Domain=wiki.apps.example.net":              {"a=1"},
		"a=1; Domain=apps.example.net; Domain=net":       {"a=1; Domain=apps.example.net"},
		Cookie + "=forged; Domain=apps.example.net":      nil,
		LocalCookie + "=forged; Domain=apps.example.net": nil,
	} {
		h := http.Header{"Set-Cookie": {sent}}
		filterCookies(h, domains)
		require.Equal(t, want, h["Set-Cookie"], sent)
	}
}

func TestCookieDomainMustBelongToSomeone(t *testing.T) {
	for value, want := range map[string]string{
		"net": "public suffix", ".co.uk": "public suffix", "duckdns.org": "public suffix",
		"": "must be a domain name", "*.example.net": "must be a domain name", "https://example.net": "must be a domain name",
	} {
		_, err := ParseCookieDomains([]string{value})
		require.ErrorContains(t, err, want, value)
	}
}
