package devpds

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"net/url"
	"strings"

	"k8s.io/klog/v2"
)

// These constants limit the size of a JSON body, in bytes, for calls that contain records and for
// all other calls.
const (
	recordBodyLimit = 1_000_000
	otherBodyLimit  = 150 * 1024
)

// request is a parsed XRPC call.
type request struct {
	ctx    context.Context
	http   *http.Request
	w      http.ResponseWriter
	params url.Values
	// body is the decoded JSON of a procedure.
	body map[string]any
	// writes is the body of a call that writes records.
	writes *writeInput
	// auth is the result of the endpoint's authentication. It is nil for an anonymous call.
	auth *credentials
}

// endpoint describes one XRPC method. A request is processed in the same order as in the reference
// PDS: parameters, authentication, body, rate limit, handler.
type endpoint struct {
	// procedure is true for a POST method, and false for a GET method.
	procedure bool
	// input is true if the method requires a JSON body. The field limit is the body's maximum size,
	// and defaults to otherBodyLimit.
	input bool
	limit int64
	// parse, if set, validates the body before the request is charged to the rate limits.
	parse func(*request) error
	// params names the required query parameters.
	params []string
	// auth authenticates the caller. If it is nil, anyone can call the method.
	auth func(*Server, *http.Request) (*credentials, error)
	// charges is optional. It returns what the request costs for each rate limit other than the
	// per-address limit.
	charges func(*Server, *request) []charge
	// uncounted exempts the call from the per-address limit.
	uncounted bool
	// handle is the method's handler. It returns a value to encode as JSON, or nil for an empty
	// body. It returns handled{} if it has written the response itself.
	handle func(*Server, *request) (any, error)
}

// handled is the result of a handler that has written the response itself.
type handled struct{}

// object is a JSON object.
type object = map[string]any

// Handler serves XRPC methods at /xrpc/… and DID documents at /did:plc:….
func (s *Server) Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.enter() {
			http.Error(w, "closing", http.StatusServiceUnavailable)
			return
		}
		defer s.running.Done()
		w.Header().Set("Access-Control-Allow-Origin", "*")
		nsid, isXRPC := strings.CutPrefix(r.URL.Path, "/xrpc/")
		switch {
		case r.Method == http.MethodOptions:
			servePreflight(w, r)
		case nsid == "_health":
			writeJSON(w, http.StatusOK, object{"version": "devpds"})
		case isXRPC:
			s.serveXRPC(w, r, strings.TrimSuffix(nsid, "/"))
		case strings.HasPrefix(r.URL.Path, "/did:") && r.Method == http.MethodGet:
			s.serveDIDDocument(w, r.URL.Path[1:])
		default:
			http.NotFound(w, r)
		}
	})
}

// servePreflight lets a web page of any origin make its request, as the reference PDS does.
func servePreflight(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Access-Control-Allow-Methods", "GET,HEAD,PUT,PATCH,POST,DELETE")
	h.Set("Access-Control-Max-Age", "86400")
	h.Set("Vary", "Access-Control-Request-Headers")
	if requested := r.Header.Get("Access-Control-Request-Headers"); requested != "" {
		h.Set("Access-Control-Allow-Headers", requested)
	}
	w.WriteHeader(http.StatusNoContent)
}

// serveXRPC runs one call and writes its response.
func (s *Server) serveXRPC(w http.ResponseWriter, r *http.Request, nsid string) {
	out, err := s.call(w, r, nsid)
	if _, done := out.(handled); done && err == nil {
		return
	}
	if err != nil {
		var x *xrpcError
		if !errors.As(err, &x) {
			klog.FromContext(r.Context()).Error(err, "Embedded PDS failed", "method", nsid)
			x = internalError()
		}
		writeJSON(w, x.status, object{"error": x.name, "message": x.message})
		return
	}
	if out == nil {
		w.WriteHeader(http.StatusOK)
		return
	}
	writeJSON(w, http.StatusOK, out)
}

// call runs the steps of the endpoint.
func (s *Server) call(w http.ResponseWriter, r *http.Request, nsid string) (any, error) {
	if nsid == "com.atproto.sync.subscribeRepos" && isUpgrade(r) {
		return handled{}, s.subscribeRepos(w, r)
	}
	e, ok := endpoints[nsid]
	if !ok {
		if err := s.charge(w, r, nil, nil); err != nil {
			return nil, err
		}
		return nil, invalidRequest("No service configured for %s", nsid)
	}
	want := http.MethodGet
	if e.procedure {
		want = http.MethodPost
	}
	if r.Method != want && !(r.Method == http.MethodHead && !e.procedure) {
		return nil, invalidRequest("Incorrect HTTP method (%s) expected %s", r.Method, want)
	}
	req := &request{ctx: r.Context(), http: r, w: w, params: r.URL.Query()}
	if err := checkParams(nsid, e.params, req.params); err != nil {
		return nil, err
	}
	var err error
	if e.auth != nil {
		w.Header().Set("Cache-Control", "private")
		w.Header().Add("Vary", "Authorization")
		if req.auth, err = e.auth(s, r); err != nil {
			return nil, err
		}
	}
	if e.procedure {
		if err := req.readBody(e); err != nil {
			return nil, err
		}
		if e.parse != nil {
			if err := e.parse(req); err != nil {
				return nil, err
			}
		}
	}
	if err := s.charge(w, r, &e, req); err != nil {
		return nil, err
	}
	return e.handle(s, req)
}

// charge counts the request against the rate limits, if they are enabled.
func (s *Server) charge(w http.ResponseWriter, r *http.Request, e *endpoint, req *request) error {
	if s.limits == nil {
		return nil
	}
	var charges []charge
	if e != nil && e.charges != nil {
		charges = e.charges(s, req)
	}
	if e == nil || !e.uncounted {
		charges = append(charges, charge{s.limits.perIP, clientIP(r), 1})
	}
	return spendAll(w, s.clock.Now(), charges)
}

// readBody reads and decodes the body.
func (req *request) readBody(e endpoint) error {
	r := req.http
	if !e.input {
		if r.ContentLength > 0 {
			return invalidRequest("A request body was provided when none was expected")
		}
		return nil
	}
	if r.ContentLength == 0 && r.Header.Get("Content-Length") == "" {
		return invalidRequest("A request body is expected but none was provided")
	}
	kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil {
		return invalidRequest("Request encoding (Content-Type) required but not provided")
	}
	if kind != "application/json" {
		return invalidRequest("Wrong request encoding (Content-Type): %s", kind)
	}
	limit := or(e.limit, otherBodyLimit)
	if r.ContentLength > limit {
		return &xrpcError{http.StatusRequestEntityTooLarge, "PayloadTooLargeError", "request entity too large"}
	}
	data, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	if err != nil {
		return badRequest("BadRequestError", "request aborted")
	}
	if int64(len(data)) > limit {
		return &xrpcError{http.StatusRequestEntityTooLarge, "PayloadTooLargeError", "request entity too large"}
	}
	v, err := parseJSON(data)
	if err != nil {
		return badRequest("SyntaxError", "%v", err)
	}
	body, ok := v.(map[string]any)
	if !ok {
		return invalidRequest("Expected object value type at $")
	}
	req.body = body
	return nil
}

// checkParams checks that the required parameters are present.
func checkParams(nsid string, names []string, q url.Values) error {
	for _, name := range names {
		if !q.Has(name) {
			return invalidRequest("Invalid %s params: Missing required key %q", nsid, name)
		}
	}
	return nil
}

// clientIP returns the client's IP address.
func clientIP(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}

// writeJSON writes a JSON response.
func writeJSON(w http.ResponseWriter, status int, v any) {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		klog.ErrorS(err, "Embedded PDS could not encode a response")
		status = http.StatusInternalServerError
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(bytes.TrimSuffix(buf.Bytes(), []byte("\n"))) // an error means that the client has disconnected
}
