package routing

import (
	"fmt"
	"net"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"
	"k8s.io/apimachinery/pkg/util/validation"
)

// ParseRouteHost returns the host of a route for a name as people type it: in any letter case, with letters outside
// ASCII, or as the URL of its front page.
func ParseRouteHost(text string) (string, error) {
	name := strings.ToLower(strings.TrimSpace(text))
	name = strings.TrimPrefix(strings.TrimPrefix(name, "https://"), "http://")
	name = strings.TrimSuffix(strings.TrimSuffix(name, "/"), ":443")
	if host, _, err := net.SplitHostPort(name); err == nil && strings.HasSuffix(host, ".localhost") && !strings.Contains(name, "/") {
		name = host // The URLs of a development server have a port.
	}
	host, err := idna.New(idna.MapForLookup(), idna.CheckHyphens(false)).ToASCII(strings.TrimSuffix(name, "."))
	if err != nil || !utf8.ValidString(text) || len(validation.IsDNS1123Subdomain(host)) > 0 {
		shown, _, _ := strings.Cut(text, "?") // A link's query is a secret.
		return "", fmt.Errorf("invalid DNS name %.100q: use letters, digits and hyphens between single dots, as in app.example.net, and leave out any port or path", shown)
	}
	return host, nil
}
