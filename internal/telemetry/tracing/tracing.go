// Package tracing creates OpenTelemetry spans for storage steps and PDS calls. The spans are
// exported as configured by --tracing-config-file.
//
// Spans identify objects, repositories and methods. They record the kind of an error but not its
// message, because a PDS may quote the request in the message.
package tracing

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// scope is the instrumentation scope of this server's spans.
const scope = "socialweb.computer/infra-apiserver"

// Span traces one step. The zero value records nothing.
type Span struct{ span trace.Span }

// Child starts a child of the span in ctx. If the parent is not being recorded, neither is the
// child.
func Child(ctx context.Context, name string, kind trace.SpanKind, attributes ...attribute.KeyValue) (context.Context, Span) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return ctx, Span{}
	}
	return start(ctx, parent.TracerProvider(), name, kind, attributes)
}

// Start is like Child, for a step that can also run outside a request. If ctx has no span, Start
// begins a new trace with the provider p. If ctx has no span and p is nil, nothing is recorded.
func Start(ctx context.Context, p trace.TracerProvider, name string, attributes ...attribute.KeyValue) (context.Context, Span) {
	if p == nil || trace.SpanContextFromContext(ctx).IsValid() {
		return Child(ctx, name, trace.SpanKindInternal, attributes...)
	}
	return start(ctx, p, name, trace.SpanKindInternal, attributes)
}

func start(ctx context.Context, p trace.TracerProvider, name string, kind trace.SpanKind, attributes []attribute.KeyValue) (context.Context, Span) {
	ctx, span := p.Tracer(scope).Start(ctx, name, trace.WithSpanKind(kind), trace.WithAttributes(attributes...)) //nolint:spancheck // Span.End ends it
	return ctx, Span{span}                                                                                       //nolint:spancheck // Span.End ends it
}

// Set adds attributes.
func (s Span) Set(attributes ...attribute.KeyValue) {
	if s.span != nil {
		s.span.SetAttributes(attributes...)
	}
}

// End ends the span. kind is the kind of error, and is empty on success.
func (s Span) End(kind string) {
	if s.span == nil {
		return
	}
	if kind != "" {
		s.span.SetAttributes(attribute.String("error.type", kind))
		s.span.SetStatus(codes.Error, kind)
	}
	s.span.End()
}

// Kind returns a generic error kind for use with End. It returns an empty string for nil.
func Kind(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, context.Canceled):
		return "Canceled"
	case errors.Is(err, context.DeadlineExceeded):
		return "DeadlineExceeded"
	default:
		return "Error"
	}
}
