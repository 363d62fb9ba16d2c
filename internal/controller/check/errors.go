package check

import "errors"

// These failures appear in conditions, so they contain no text from a guest.
var (
	errTimeout      = errors.New("timed out")
	errRefused      = errors.New("the connection was refused")
	errNoResponse   = errors.New("the port sent no valid HTTP response")
	errRedirects    = errors.New("more than ten redirects")
	errPaused       = errors.New("the guest's processes are paused")
	errShellOutput  = errors.New("root's shell prints too much when it starts")
	errDisconnected = errors.New("the requester cannot log in to the guest")
	errSpeaksTLS    = errors.New("the port speaks only TLS")
	errUnknownKind  = errors.New("the controller does not support this check; upgrade the controller")
)
