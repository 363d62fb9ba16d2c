package requester

import (
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var (
	outcomes = metrics.NewCounterVec(&metrics.CounterOpts{
		Name:           "infra_requester_contracts_total",
		Help:           "Number of ComputeContracts by result: held (received a guest) or failed (before or after being held).",
		StabilityLevel: metrics.ALPHA,
	}, []string{"result"})
	orphanedGuests = metrics.NewGauge(&metrics.GaugeOpts{
		Name:           "infra_requester_orphaned_guests",
		Help:           "Guests that this installation keeps alive and pays for, but that have no ComputeContract.",
		StabilityLevel: metrics.ALPHA,
	})
	abandonedGuests = metrics.NewGauge(&metrics.GaugeOpts{
		Name:           "infra_requester_abandoned_guests",
		Help:           "Guests of other installations of the same accounts whose heartbeat is more than two days old.",
		StabilityLevel: metrics.ALPHA,
	})
	registered sync.Once
)

// RegisterMetrics registers the package's metrics. Call it even if the controller is disabled, so that
// alerts always have a series to evaluate.
func RegisterMetrics() {
	registered.Do(func() {
		legacyregistry.MustRegister(outcomes, orphanedGuests, abandonedGuests)
		for _, result := range []string{"held", "failed"} {
			outcomes.WithLabelValues(result).Add(0)
		}
	})
}

func observePhase(before, after v1alpha1.ComputeContractPhase) {
	switch {
	case before == after:
	case after == v1alpha1.ComputeHeld:
		outcomes.WithLabelValues("held").Inc()
	case after == v1alpha1.ComputeFailed:
		outcomes.WithLabelValues("failed").Inc()
	}
}
