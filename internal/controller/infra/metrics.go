package infra

import (
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"
)

var (
	workspaceStates = metrics.NewGaugeVec(&metrics.GaugeOpts{
		Name:           "infra_controller_workspaces",
		Help:           "Number of kcp workspaces by state: bound (binds the APIExport) or gone (still has objects but no longer binds it).",
		StabilityLevel: metrics.ALPHA,
	}, []string{"state"})
	workspaceRounds = metrics.NewCounterVec(&metrics.CounterOpts{
		Name:           "infra_controller_workspace_rounds_total",
		Help:           "Number of polls of the kcp shards for workspaces that bind the APIExport, by result: complete or incomplete. An incomplete poll marks no workspace as gone.",
		StabilityLevel: metrics.ALPHA,
	}, []string{"result"})
	registered sync.Once
)

// registerMetrics registers the metrics even without kcp, so that alerts always have a series to evaluate.
func registerMetrics() {
	registered.Do(func() {
		legacyregistry.MustRegister(workspaceStates, workspaceRounds)
		resetWorkspaceStates()
		for _, result := range []string{"complete", "incomplete"} {
			workspaceRounds.WithLabelValues(result).Add(0)
		}
	})
}

func resetWorkspaceStates() {
	for _, state := range []string{"bound", "gone"} {
		workspaceStates.WithLabelValues(state).Set(0)
	}
}

func observeWorkspaces(bound, gone int, complete bool) {
	workspaceStates.WithLabelValues("bound").Set(float64(bound))
	workspaceStates.WithLabelValues("gone").Set(float64(gone))
	result := "incomplete"
	if complete {
		result = "complete"
	}
	workspaceRounds.WithLabelValues(result).Inc()
}
