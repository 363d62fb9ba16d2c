package atproto

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/bluesky-social/indigo/atproto/atclient"
	"github.com/bluesky-social/indigo/atproto/syntax"
	"go.opentelemetry.io/otel/attribute"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

// rpc sends XRPC calls to one host. It handles the request budget, credentials, timeouts, retries
// and the classification of errors. It does not interpret records.
type rpc struct {
	host      string
	tenant    string
	http      *http.Client
	budget    *budget.Budget
	clock     clock.WithTicker
	timeout   time.Duration
	attempts  int
	userAgent string
	observe   func(method string, status int, took time.Duration)
}

func newRPC(cfg Config) *rpc {
	// Disable redirects even in a caller's HTTP client, because a redirected write could be applied
	// twice.
	h := *cfg.HTTP
	h.CheckRedirect = pdsnet.NoRedirect
	return &rpc{
		host: cfg.PDS, tenant: cfg.Tenant, http: &h, budget: cfg.Budget, clock: cfg.Clock,
		timeout: cfg.Timeout, attempts: cfg.ReadAttempts, userAgent: cfg.UserAgent,
		observe: cfg.Observe,
	}
}

// call is one XRPC call.
type call struct {
	method syntax.NSID
	params url.Values
	// If post is true, the call is a procedure and sends body as JSON. Otherwise it is a query.
	post bool
	body any
	// write is true for a procedure that changes a repository. If the response to such a procedure
	// is lost, the call returns ErrUnknownOutcome.
	write bool
	// did is the account for which the call is made. prerequisite is true if other calls of the
	// account depend on this call.
	did          string
	prerequisite bool
	// auth authorizes the call. If it is nil, the call is anonymous.
	auth Auth
	// header overrides all other headers.
	header http.Header
	// If secret is true, errors omit the PDS's message, because the message could quote the
	// request.
	secret bool
	// Exactly one of call.out and call.consume must be set. If out is set, the JSON response is
	// decoded into that value. If consume is set, that function reads the response as a stream, and
	// its error becomes the result of the call.
	out     any
	consume func(io.Reader) error
	// If mayBeEmpty is true, a successful response need not have a body.
	mayBeEmpty bool
	// timeout is the maximum duration of the call, and limit is the maximum size of the response.
	// Zero selects the default.
	timeout time.Duration
	limit   int64
}

// call sends c. It retries queries after transient failures.
func (r *rpc) call(ctx context.Context, c *call) error {
	body, err := encode(c.body)
	if err == nil && c.write {
		err = checkJSON(body) // Otherwise this client could not read the record again.
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %w", c.method, ErrInvalidRecord, err)
	}
	for attempt := 1; ; attempt++ {
		err := r.authorized(ctx, c, body)
		var retryable *transient
		if err == nil || c.post || attempt >= r.attempts || !errors.As(err, &retryable) {
			return err
		}
		if sleep.On(ctx, r.clock, readBackoff(attempt)) != nil {
			return err
		}
	}
}

// encode returns the JSON body of a request, or nil if v is nil. It disables Go's HTML escaping of
// <, > and &. That escaping could triple the size of a script, so that the script's record would
// exceed the PDS's size limit.
func encode(v any) ([]byte, error) {
	if v == nil {
		return nil, nil
	}
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(buf.Bytes(), []byte("\n")), nil
}

// maxDPoPRetries limits the retries of a call that uses OAuth (DPoP) credentials. The limit allows
// one retry for each of these causes:
//
//   - The PDS requires a new nonce.
//   - Another replica stored tokens, but they have expired.
//   - A refresh races with another replica's refresh.
const maxDPoPRetries = 4

// authorized sends the call c. If the PDS refuses the credentials, the method renews them and sends
// c again. The PDS does not apply a refused call, so the retry is safe even for a write.
func (r *rpc) authorized(ctx context.Context, c *call, body []byte) error {
	for retries := 0; ; retries++ {
		gen, err := r.once(ctx, c, body)
		refusal, ok := errors.AsType[*XRPCError](err)
		if !ok || c.auth == nil || !renewable(err) || retries >= maxDPoPRetries || retries > 0 && !refusal.dpop {
			return err
		}
		if refusal.needsNonce {
			continue
		}
		if refusal.Name == "invalid_dpop_proof" { // new tokens would not help
			return err
		}
		if err := c.auth.Renew(ctx, gen); err != nil {
			return err
		}
	}
}

// once sends c without retries and interprets the response.
func (r *rpc) once(ctx context.Context, c *call, body []byte) (generation uint64, err error) {
	budgetRequest := budget.Request{Method: c.method.String(), Account: c.did, Tenant: r.tenant, Prerequisite: c.prerequisite, Write: c.write}
	if err := r.budget.Acquire(ctx, budgetRequest); err != nil {
		return 0, fmt.Errorf("%s: %w", c.method, notSent(err))
	}
	timeout := c.timeout
	if timeout <= 0 {
		timeout = r.timeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ctx, span := r.span(ctx, c)
	defer func() { span.End(Kind(err)) }()

	// The body is sent after the headers. If the headers were never written, the PDS cannot have
	// applied the write.
	var sent atomic.Bool
	trace := &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }}
	req, err := r.request(httptrace.WithClientTrace(ctx, trace), c, body)
	if err != nil {
		return 0, err
	}
	if c.auth != nil {
		if generation, err = c.auth.Authorize(ctx, req); err != nil {
			return 0, err
		}
	}
	for k := range c.header {
		req.Header.Set(k, c.header.Get(k))
	}
	resp, err := r.send(c, req)
	if err != nil {
		return generation, r.transportError(ctx, c, sent.Load(), err)
	}
	defer func() { _ = resp.Body.Close() }()
	span.Set(attribute.Int("http.response.status_code", resp.StatusCode))
	r.budget.Observe(budgetRequest, resp.StatusCode, resp.Header)
	if auth, ok := c.auth.(NonceAuth); ok && resp.Header.Get("DPoP-Nonce") != "" {
		auth.SetNonce(resp.Header.Get("DPoP-Nonce"))
	}
	return generation, r.readResponse(ctx, c, resp)
}

// send performs the HTTP request and records its metrics.
func (r *rpc) send(c *call, req *http.Request) (*http.Response, error) {
	begin := r.clock.Now()
	resp, err := r.http.Do(req)
	status, took := 0, r.clock.Since(begin)
	if err == nil {
		status = resp.StatusCode
	}
	metrics.PDSRequest(c.method.String(), status, took)
	if r.observe != nil {
		r.observe(c.method.String(), status, took)
	}
	return resp, err
}

func (r *rpc) request(ctx context.Context, c *call, body []byte) (*http.Request, error) {
	ar := atclient.APIRequest{Method: http.MethodGet, Endpoint: c.method, QueryParams: c.params}
	if c.post {
		ar.Method = http.MethodPost
	}
	headers := http.Header{"User-Agent": {r.userAgent}, "Accept": {"application/json"}}
	if c.consume != nil {
		headers.Set("Accept", "application/vnd.ipld.car")
	}
	if body != nil {
		ar.Body = bytes.NewReader(body)
		headers.Set("Content-Type", "application/json")
	}
	req, err := ar.HTTPRequest(ctx, r.host, headers)
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w: %w", c.method, r.host, ErrUnavailable, err)
	}
	return req, nil
}

// readResponse decodes the response, or converts it to an error.
func (r *rpc) readResponse(ctx context.Context, c *call, resp *http.Response) error {
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return r.responseError(c, resp)
	}
	limit := c.limit
	if limit <= 0 {
		limit = maxResponseBytes
	}
	body := &limitedReader{r: resp.Body, left: limit}
	if c.consume != nil {
		err := c.consume(body)
		if body.failed != nil {
			return r.transportError(ctx, c, true, body.failed)
		}
		if err != nil {
			return fmt.Errorf("%s at %s: %w", c.method, r.host, err)
		}
		return nil
	}
	b, err := io.ReadAll(body)
	switch {
	case body.failed != nil:
		return r.transportError(ctx, c, true, body.failed)
	case err == nil && len(b) == 0 && c.mayBeEmpty:
	case err == nil:
		err = json.Unmarshal(b, c.out)
	}
	if err == nil {
		return nil
	}
	if c.write {
		return fmt.Errorf("%s at %s: %w: %w: %w", c.method, r.host, ErrUnknownOutcome, ErrBadData, err)
	}
	return fmt.Errorf("%s at %s: %w: %w", c.method, r.host, ErrBadData, err)
}

// responseError converts an error response to an XRPCError.
func (r *rpc) responseError(c *call, resp *http.Response) error {
	var eb atclient.ErrorBody
	// If the body is unreadable or is not an XRPC error, only the status code determines the error.
	b, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	_ = json.Unmarshal(b, &eb)
	if c.secret {
		eb.Message = ""
	}
	xe := &XRPCError{Method: c.method.String(), Host: r.host, Status: resp.StatusCode, Name: loggable(eb.Name), Message: loggable(eb.Message)}
	xe.kind = classify(xe, c.write, resp.Header, r.clock.Now())
	xe.dpop = resp.Request != nil && resp.Request.Header.Get("DPoP") != ""
	xe.needsNonce = xe.dpop && strings.Contains(eb.Name+resp.Header.Get("WWW-Authenticate"), "use_dpop_nonce")
	if resp.StatusCode >= 500 && !c.post {
		return &transient{xe}
	}
	return xe
}

// transportError returns the error for a call that received no complete response.
func (r *rpc) transportError(ctx context.Context, c *call, sent bool, err error) error {
	sentinel := ErrUnavailable
	if c.write && sent {
		sentinel = ErrUnknownOutcome
	}
	wrapped := fmt.Errorf("%s at %s: %w: %w", c.method, r.host, sentinel, err)
	if !sent {
		wrapped = &unsent{wrapped}
	}
	// A call that timed out is not retried, because the caller has already waited for the full
	// timeout.
	if c.post || ctx.Err() != nil || errors.Is(err, pdsnet.ErrAddressRefused) {
		return wrapped
	}
	return &transient{wrapped}
}

// transient marks a failed query that may be tried again.
type transient struct{ error }

// Unwrap returns the underlying error.
func (t *transient) Unwrap() error { return t.error }

// unsent marks a call that failed before its request was sent.
type unsent struct{ error }

// Unwrap returns the underlying error.
func (u *unsent) Unwrap() error { return u.error }
