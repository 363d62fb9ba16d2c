package routing

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARoutesHostIsTakenAsPeopleTypeIt(t *testing.T) {
	for text, want := range map[string]string{
		"App.Example.NET": "app.example.net", " HTTPS://app.example.net:443/\r\n": "app.example.net", "app.example.net.": "app.example.net",
		"Bücher.example": "xn--bcher-kva.example", "bu\u0308cher.example": "xn--bcher-kva.example", "xn--bcher-kva.example": "xn--bcher-kva.example",
		"straße.example": "xn--strae-oqa.example", "http://web.localhost:7480/": "web.localhost", "my--app.example": "my--app.example",
		"": "", "*.example": "", "app.example/blog": "", "app.example:8443": "", "a b.example": "", "b\xfccher.example": "", "https://a.example/?token=secret": "",
	} {
		got, err := ParseRouteHost(text)
		require.Equal(t, want, got, text)
		require.Equal(t, want == "", err != nil, text)
		require.NotContains(t, fmt.Sprint(err), "secret")
	}
}
