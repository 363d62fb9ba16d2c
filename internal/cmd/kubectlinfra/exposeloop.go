package kubectlinfra

import (
	"context"
	"errors"
	"net/http"
	"net/http/cookiejar"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
)

// maxRedirects is the number of redirects after which browsers give up.
const maxRedirects = 20

var errRedirectLoop = errors.New("too many redirects")

// redirectsForever follows the redirects within a route. It keeps cookies, because a page may redirect to itself to set one.
func redirectsForever(ctx context.Context, url, token string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, url, http.NoBody)
	if err != nil {
		return false
	}
	request.Header.Set(proxy.TokenHeader, token)
	jar, _ := cookiejar.New(nil) // It never fails.
	browser := &http.Client{Transport: newVisitTransport(), Jar: jar, CheckRedirect: stayInRoute}
	response, err := browser.Do(request)
	if err == nil {
		_ = response.Body.Close() // It is empty.
	}
	return errors.Is(err, errRedirectLoop)
}

// stayInRoute keeps a guest from sending the plugin, and with it the route's token, to another server or over plain HTTP.
func stayInRoute(next *http.Request, earlier []*http.Request) error {
	route := earlier[0].URL
	sameName := strings.EqualFold(next.URL.Hostname(), route.Hostname())
	gatewayPort := slices.Contains([]string{"", "80", "443", route.Port()}, next.URL.Port())
	if !sameName || !gatewayPort {
		return http.ErrUseLastResponse
	}
	if len(earlier) > maxRedirects {
		return errRedirectLoop
	}
	// The gateway would answer plain HTTP with a redirect to this URL.
	next.URL.Scheme = route.Scheme
	next.URL.Host = route.Host
	return nil
}
