package gateway

import (
	"net/http"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
)

// These are the gateway's error pages.
var (
	errNotFound     = page(http.StatusNotFound, "Nothing is served at this address.")
	errUnauthorized = page(http.StatusUnauthorized, "This page is private, and your link is missing, expired or revoked. Ask its owner for a new link, "+
		"which kubectl infra share prints. A link requires cookies. A script can send the link's token in the header X-Infra-Token instead.")
	errCrossOrigin = page(http.StatusForbidden, "A private page does not accept writes or WebSockets from other origins.")
	errNotReady    = page(http.StatusServiceUnavailable, "The gateway is not ready. Try again later.")
	errConflict    = page(http.StatusServiceUnavailable, "This name has more than one route. If it is yours, run kubectl infra expose to list the routes.")
	errNoGuest     = page(http.StatusServiceUnavailable, "The service is stopped, starting or moving. Try again later.")
)

func page(status int, message string) *proxy.Error {
	return &proxy.Error{Status: status, Message: message}
}
