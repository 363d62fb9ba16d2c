// Package console serves the web page of `kubectl infra ui` on the loopback address.
//
// The server watches the API with the user's kubeconfig, and sends finished rows to the page. Each
// action is a fixed endpoint that calls package client. The page never reaches the Kubernetes API.
//
// # Authentication
//
// The page's URL ends with #code=CODE. The page removes the fragment, exchanges the code for a token,
// and keeps the token in localStorage. A request carries "Authorization: Bearer TOKEN". A WebSocket
// offers the two subprotocols "infra-console" and "token.TOKEN". Only the page's files and the login
// require no token.
//
// # Endpoints
//
// Bodies are JSON. A response with a status of 400 or more is a [Failure]. The status 401 means only
// that the console's code or token is invalid. GUEST stands for the query key=KEY&uid=UID.
//
//	GET  /, /FILE                       The page. Only /terminal/frame.html may be framed.
//	POST /api/login                     Login -> Session
//	GET  /api/session                   204 if the token is valid. A failed WebSocket shows no status.
//	WS   /api/live                      A stream of Update
//	GET  /api/guest?GUEST               GuestDetail
//	GET  /api/backups?GUEST             Backups
//	GET  /api/offers                    Offers
//	POST /api/actions/VERB              ActionRequest -> Result
//	POST /api/guests                    NewGuest -> Result
//	WS   /api/terminal?GUEST&cols&rows  Binary messages are input and output. Text messages are Control.
//	WS   /api/log?GUEST                 Binary messages are raw output, which the page escapes. Text messages are Control.
//	WS   /api/usage?GUEST               A stream of Usage, and a final Control
//
// All other text is ready to display. It can come from other accounts, so the page must keep it as text.
// Only the fields with the name URL or Page may become links.
package console
