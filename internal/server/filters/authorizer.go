package filters

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"k8s.io/apiserver/pkg/audit"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// accessVerb is what a user needs on the path /clusters/<workspace> to come by it.
const accessVerb = "access"

// entry is how a request came in by /clusters/<workspace>/….
type entry struct {
	workspace string
	// shard is the common name of the kcp shard that sent it; "": whoever else.
	shard string
	// user of a shard's request.
	user user.Info

	*requestLogInfo
}

// requestLogInfo is what the log tells of a request.
type requestLogInfo struct {
	remote, path, cn string
	refused          atomic.Bool
}

type entryKey struct{}

// withEntry is the context of a request that came in so.
func withEntry(ctx context.Context, e *entry) context.Context {
	return context.WithValue(workspaces.With(ctx, e.workspace), entryKey{}, e)
}

// entryFrom is nil where the request came by neither door.
func entryFrom(ctx context.Context) *entry {
	e, _ := ctx.Value(entryKey{}).(*entry)
	return e
}

// annotate tells the audit log the workspace, which the path no longer has.
func (e *entry) annotate(ctx context.Context) {
	audit.AddAuditAnnotation(ctx, "socialweb.computer/workspace", e.workspace)
}

// refuse logs and counts a refusal, once for each request.
func (v *requestLogInfo) refuse(ctx context.Context, why metrics.RejectionReason, more ...any) {
	if v.refused.CompareAndSwap(false, true) {
		logRefusal(ctx, why, v.remote, v.path, v.cn, more...)
	}
}

// unauthenticated notes that nobody knows who asks.
func (e *entry) unauthenticated(ctx context.Context, err error) {
	var more []any
	if err != nil {
		more = []any{"because", shortened(err.Error())}
	}
	e.refuse(ctx, metrics.RejectedUnauthenticated, more...)
}

// Authorizer decides what comes by a door. Over a shard's certificate kcp has
// authorized it, and what kcp does not send isn't let through. Everybody else needs the
// verb access on the path of the workspace, where the door is open at all; the server
// itself doesn't. What else such a request needs is the inner authorizer's to say: it
// knows nothing of workspaces.
type Authorizer struct {
	authorizer.Authorizer
	// Open to others than shards.
	Open bool
}

// Authorize implements authorizer.Authorizer.
func (a Authorizer) Authorize(ctx context.Context, attrs authorizer.Attributes) (authorizer.Decision, string, error) {
	v := a.decide(ctx, attrs)
	if v.decision == authorizer.DecisionNoOpinion && v.err == nil {
		return a.Authorizer.Authorize(ctx, attrs)
	}
	return v.decision, v.reason, v.err
}

// ConditionsAwareAuthorize implements authorizer.Authorizer.
func (a Authorizer) ConditionsAwareAuthorize(ctx context.Context, attrs authorizer.Attributes) authorizer.ConditionsAwareDecision {
	v := a.decide(ctx, attrs)
	if v.decision == authorizer.DecisionNoOpinion && v.err == nil {
		return a.Authorizer.ConditionsAwareAuthorize(ctx, attrs)
	}
	return authorizer.ConditionsAwareDecisionFromParts(v.decision, v.reason, v.err)
}

// authzResult of the door. NoOpinion without an error leaves it to the inner authorizer.
type authzResult struct {
	decision authorizer.Decision
	reason   string
	err      error
}

func (a Authorizer) decide(ctx context.Context, attrs authorizer.Attributes) authzResult {
	e := entryFrom(ctx)
	switch {
	case e == nil:
		return authzResult{decision: authorizer.DecisionNoOpinion}
	case e.shard != "":
		if fromKCP(attrs, e.workspace) {
			return authzResult{decision: authorizer.DecisionAllow, reason: "authorized by kcp"}
		}
		return a.deny(ctx, e, attrs, metrics.RejectedVerb, "kcp may only send requests for "+group+"; cross-workspace requests must be reads")
	case IsServer(attrs.GetUser()):
		return authzResult{decision: authorizer.DecisionNoOpinion}
	case !a.Open:
		return a.deny(ctx, e, attrs, metrics.RejectedAccess, "workspace paths are not enabled on this server")
	}
	path := ClustersPrefix + e.workspace
	decision, reason, err := a.Authorizer.Authorize(ctx, authorizer.AttributesRecord{User: attrs.GetUser(), Verb: accessVerb, Path: path})
	switch {
	case decision == authorizer.DecisionAllow:
		return authzResult{decision: authorizer.DecisionNoOpinion}
	case err != nil:
		return authzResult{authorizer.DecisionNoOpinion, reason, err}
	}
	return a.deny(ctx, e, attrs, metrics.RejectedAccess, "the user needs the verb "+accessVerb+" on the non-resource URL "+path)
}

// deny refuses, and notes it where it is the request itself that was asked about.
// Whoever looks whether a user might do something else is no refusal.
func (Authorizer) deny(ctx context.Context, e *entry, attrs authorizer.Attributes, why metrics.RejectionReason, reason string) authzResult {
	info, ok := request.RequestInfoFrom(ctx)
	same := ok && info.Verb == attrs.GetVerb() && info.Resource == attrs.GetResource() && info.Subresource == attrs.GetSubresource() && info.Name == attrs.GetName()
	if same || strings.HasPrefix(attrs.GetVerb(), "impersonate") {
		more := []any{"verb", attrs.GetVerb(), "because", reason}
		if u := attrs.GetUser(); u != nil {
			more = append(more, "user", shortened(u.GetName()))
		}
		e.refuse(ctx, why, more...)
	}
	return authzResult{decision: authorizer.DecisionDeny, reason: reason}
}

// IsServer tells whether u is this server itself, over its own loopback connection.
func IsServer(u user.Info) bool {
	return u != nil && u.GetName() == user.APIServerUser && slices.Contains(u.GetGroups(), user.SystemPrivilegedGroup)
}

// ExecuteAuthorizer asks for the verb execute. By the door of a workspace nobody has
// it: who comes there stands for users that this server doesn't know.
type ExecuteAuthorizer struct{ authorizer.Authorizer }

// Authorize implements authorizer.Authorizer.
func (a ExecuteAuthorizer) Authorize(ctx context.Context, attrs authorizer.Attributes) (authorizer.Decision, string, error) {
	if entryFrom(ctx) != nil {
		return authorizer.DecisionDeny, "the verb cannot be granted through a workspace path, where users are not identified", nil
	}
	return a.Authorizer.Authorize(ctx, attrs)
}
