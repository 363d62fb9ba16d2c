package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	indigo "github.com/bluesky-social/indigo/atproto/auth/oauth"
)

// discover returns the metadata of a PDS's authorization server. Unlike indigo's resolver, it
// accepts URLs with a port. It also accepts http URLs if the PDS's own URL uses http.
func discover(ctx context.Context, client *http.Client, pds string) (*indigo.AuthServerMetadata, error) {
	var resource indigo.ProtectedResourceMetadata
	if err := getJSON(ctx, client, pds+"/.well-known/oauth-protected-resource", &resource); err != nil {
		return nil, err
	}
	if len(resource.AuthorizationServers) == 0 {
		return nil, errors.New("it names no authorization server")
	}
	issuer, server := strings.TrimSuffix(resource.AuthorizationServers[0], "/"), &indigo.AuthServerMetadata{}
	if err := getJSON(ctx, client, issuer+"/.well-known/oauth-authorization-server", server); err != nil {
		return nil, err
	}
	if server.Issuer != issuer {
		return nil, fmt.Errorf("the authorization server %.256q calls itself %.256q", issuer, server.Issuer)
	}
	for _, endpoint := range []string{issuer, server.AuthorizationEndpoint, server.PushedAuthorizationRequestEndpoint, server.TokenEndpoint} {
		u, err := url.Parse(endpoint)
		if err != nil || u.String() != endpoint || u.RawQuery+u.Fragment != "" || u.Scheme != "https" && !strings.HasPrefix(pds, u.Scheme+"://") {
			return nil, fmt.Errorf("the authorization server has the invalid endpoint %.256q", endpoint)
		}
	}
	return server, nil
}

func getJSON(ctx context.Context, client *http.Client, address string, out any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // the body was only read
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%.256q returned HTTP %d", address, response.StatusCode)
	}
	return json.NewDecoder(response.Body).Decode(out)
}
