package infra

import (
	"context"
	"time"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
)

// reconciler is stateless. All durable state is in the status of the deployments.
type reconciler struct {
	api    API
	cache  Cache
	clock  clock.PassiveClock
	report changeReporter
	// gatewayURL and gatewayPorts have the same meaning as in Config.
	gatewayURL   string
	gatewayPorts GatewayPorts
	// awakeSince returns when the controller started or its machine last woke up. It may be nil.
	awakeSince func() time.Time
	// workspaces returns the state of a kcp workspace. It is nil without kcp.
	workspaces func(name string) lifecycle.Workspace
}

// workspace returns the state of a workspace.
func (r *reconciler) workspace(name string) lifecycle.Workspace {
	if r.workspaces == nil {
		return lifecycle.WorkspaceStatic
	}
	return r.workspaces(name)
}

// reconcile routes a key to the reconcile function for its kind.
func (r *reconciler) reconcile(ctx context.Context, k Key) (time.Time, error) {
	if k.Kind == kindContract {
		return r.reconcileContract(ctx, k)
	}
	return r.reconcileDeployment(ctx, k)
}

// NewReconciler returns the controller's reconcile function without informers, a queue or events,
// so that a simulation can schedule it.
func NewReconciler(api API, cache Cache, c clock.PassiveClock) func(context.Context, Key) (time.Time, error) {
	return (&reconciler{api: api, cache: cache, clock: c, report: newChangeReporter(nil)}).reconcile
}
