package gateway

import (
	"net/http"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
)

// These are the gateway's error pages.
var (
	errNotFound     = page(http.StatusNotFound, "Nothing is served at this address.")
	errUnauthorized = page(http.StatusUnauthorized, "This page is private, and your link is missing, expired or revoked. Ask its owner for a new link, "+
		"which kubectl infra share prints. A link requires cookies, which browsers withhold from a page that another site embeds. "+
		"If a new link has no effect, clear this site's data in your browser, and open the link again. "+
		"A program can send the link's token as its password, or in the header X-Infra-Token.")
	errCrossOrigin = page(http.StatusForbidden, "A private page does not accept writes or WebSockets from other origins. "+
		"That includes the form_post response of a login provider: use the response mode query, or make the route public.")
	errBusy     = page(http.StatusServiceUnavailable, "The service has too many open requests. Try again later.")
	errNotReady = page(http.StatusServiceUnavailable, "The gateway is not ready. Try again later.")
	errConflict = page(http.StatusServiceUnavailable, "This name has more than one route. If it is yours, run kubectl infra expose to list the routes.")
	errNoGuest  = page(http.StatusServiceUnavailable, "The service is stopped, starting or moving. Try again later.")
)

func page(status int, message string) *proxy.Error {
	return &proxy.Error{Status: status, Message: message}
}
