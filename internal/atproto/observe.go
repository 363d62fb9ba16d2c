package atproto

import (
	"context"
	"errors"
	"net/url"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/telemetry/tracing"
)

// span starts the trace span of one request. The trace context is not sent to the PDS, because a
// third party operates the PDS and must not learn which requests are related.
func (r *rpc) span(ctx context.Context, c *call) (context.Context, tracing.Span) {
	host := r.host
	if u, err := url.Parse(r.host); err == nil {
		host = u.Host
	}
	attributes := []attribute.KeyValue{
		attribute.String("rpc.system", "xrpc"), attribute.String("rpc.method", c.method.String()), attribute.String("server.address", host),
	}
	return tracing.Child(ctx, c.method.String(), trace.SpanKindClient, attributes...)
}

// kinds maps the sentinel errors to their names in metrics and traces. If an error wraps several
// sentinels, the sentinel that is listed first determines the name.
var kinds = []struct {
	err  error
	name string
}{
	{ErrUnknownOutcome, "UnknownOutcome"},
	{ErrInvalidSwap, "InvalidSwap"},
	{ErrRecordNotFound, "RecordNotFound"},
	{ErrRepoNotFound, "RepoNotFound"},
	{ErrRepoInactive, "RepoInactive"},
	{ErrRateLimited, "RateLimited"},
	{ErrUnauthorized, "Unauthorized"},
	{ErrTooLarge, "TooLarge"},
	{ErrInvalidRecord, "InvalidRecord"},
	{pdsnet.ErrAddressRefused, "AddressRefused"},
	{ErrUnavailable, "Unavailable"},
	{ErrBadData, "BadData"},
	{ErrIncomplete, "Incomplete"},
}

// Kind returns the name of the sentinel that err wraps, without any text from the PDS. It returns
// "" if err is nil.
func Kind(err error) string {
	for _, k := range kinds {
		if errors.Is(err, k.err) {
			return k.name
		}
	}
	return tracing.Kind(err)
}
