package repostore

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
	"socialweb.computer/infra-apiserver/internal/telemetry/tracing"
)

// recordSpan starts a span for a step that concerns one record.
func (m *mount) recordSpan(ctx context.Context, step string, key atproto.Key) (context.Context, tracing.Span) {
	return m.hub.db.Span(ctx, step, objectdb.WorkspaceAttribute.String(m.Workspace), attribute.String("infra.atprotorepo", m.Name),
		attribute.String("atproto.did", m.Repo.DID()), attribute.String("atproto.record", key.Path()))
}

// kinds maps this package's sentinel errors to their names in traces.
var kinds = []struct {
	err  error
	name string
}{
	{errInFlight, "InFlight"},
	{objectdb.ErrMoved, "Moved"},
	{ErrOvertaken, "Overtaken"},
	{ErrContended, "Contended"},
	{ErrBusy, "Busy"},
	{ErrNotMounted, "NotMounted"},
	{ErrRolledBack, "WentBack"},
	{ErrOnHold, "OnHold"},
	{ErrRunsElsewhere, "RunsElsewhere"},
	{ErrAccess, "Access"},
	{ErrRecordInvalid, "RecordInvalid"},
	{ErrDeclarationFrozen, "DeclarationFrozen"},
	{ErrNoSuchRepo, "NoSuchRepo"},
	{ErrNoSuchRecord, "NoSuchRecord"},
	{ErrDetachedExists, "DetachedExists"},
	{ErrBinding, "Binding"},
}

// kindOf returns the name of an error's kind for traces. The name never contains the error message.
func kindOf(err error) string {
	for _, k := range kinds {
		if errors.Is(err, k.err) {
			return k.name
		}
	}
	return atproto.Kind(err)
}

// observe returns the hub's state for the metrics.
func (h *Hub) observe() metrics.State {
	var st metrics.State
	for _, m := range h.allMounts() {
		if m.Access != AccessNone {
			st.Repositories = append(st.Repositories, m.observe())
		}
	}
	h.mu.RLock()
	for _, ws := range h.expected {
		st.Waiting += len(ws)
	}
	h.mu.RUnlock()
	st.IntentsLive, st.IntentsExpired = int(h.intents.live.Load()), int(h.intents.expired.Load())
	st.Publishing, st.Unpublished, st.OldestUnpublished = h.unpublished.Observe(h.clock.Now())
	st.WritesQueued = h.writes.Waiting()
	return st
}

// budgetReporter is a repository client that tracks the rate limits of its PDS.
type budgetReporter interface{ Budget() *budget.Budget }

func (m *mount) observe() metrics.Repository {
	st, now := m.state(), m.hub.clock.Now()
	r := metrics.Repository{Workspace: m.Workspace, Name: m.Name, Reachable: st.Reachable, Streaming: st.Streaming}
	var since time.Time
	r.LagRevs, since = m.progress.Behind()
	if !st.CaughtUp && !st.Since.IsZero() {
		r.LagRevs = max(r.LagRevs, 1)
		if since.IsZero() || st.Since.Before(since) {
			since = st.Since
		}
	}
	if !since.IsZero() {
		r.Lag = max(0, now.Sub(since))
	}
	if b, ok := m.Repo.(budgetReporter); ok {
		points, known := b.Budget().WritePoints(m.Repo.DID())
		r.WritePoints, r.WritePointsKnown = points.Left, known
	}
	return r
}
