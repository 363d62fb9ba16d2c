package proxy

import (
	"io"
	"net/http"
	"strconv"
)

// ErrorHeader marks an error page, so that a client can tell it from the response of a service or of another server.
const ErrorHeader = "X-Infra-Error"

// Error is an error page. Anyone can read its message, so the message names no host or account.
type Error struct {
	Status  int
	Message string
}

var (
	// ErrBadGateway means that the guest or its port did not give a valid response.
	ErrBadGateway = &Error{http.StatusBadGateway, "The service did not answer. If it is yours, check that it listens on the guest's loopback interface at the configured port, without TLS."}

	errMethod       = &Error{http.StatusMethodNotAllowed, "The CONNECT method is not supported."}
	errStalled      = &Error{http.StatusRequestTimeout, "The upload has stalled. Send the request again."}
	errLargeHeaders = &Error{http.StatusBadGateway, "The headers of the service's response exceed 64 KiB. If the service is yours, make it send smaller headers."}
	errProtocol     = &Error{http.StatusBadGateway, "The service did not answer with valid HTTP/1.1, which is the only protocol that reaches a guest at this address. " +
		"gRPC and other protocols require a TCP port, which kubectl infra expose --tcp opens."}
)

func (e *Error) Error() string { return e.Message }

// ServeHTTP sends the page as plain text.
func (e *Error) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text := strconv.Itoa(e.Status) + " " + http.StatusText(e.Status) + "\n\n" + e.Message + "\n"
	h := w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Content-Length", strconv.Itoa(len(text)))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set(ErrorHeader, "true")
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "no-referrer")
	if e.Status == http.StatusServiceUnavailable {
		h.Set("Retry-After", "5")
	}
	if r.ContentLength != 0 && r.ProtoMajor == 1 {
		h.Set("Connection", "close") // Otherwise net/http waits for the body, and the request keeps its stream.
	}
	w.WriteHeader(e.Status)
	if _, err := io.WriteString(w, text); err == nil {
		_ = http.NewResponseController(w).Flush() // Serve may close the connection next
	}
}
