package backup

import (
	"context"
	"errors"
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"
)

// These are the values of the label "operation".
const (
	operationBackup      = "backup"
	operationFinalBackup = "final_backup"
	operationRestore     = "restore"
	operationMaintenance = "maintenance"
)

var (
	operations = metrics.NewCounterVec(&metrics.CounterOpts{
		Name:           "infra_backup_operations_total",
		Help:           "Number of operations on guests' data, by operation (backup, final_backup, restore or maintenance) and result (success or failure).",
		StabilityLevel: metrics.ALPHA,
	}, []string{"operation", "result"})
	durations = metrics.NewHistogramVec(&metrics.HistogramOpts{
		Name:           "infra_backup_operation_duration_seconds",
		Help:           "Duration of successful operations on guests' data.",
		Buckets:        metrics.ExponentialBuckets(0.25, 4, 9),
		StabilityLevel: metrics.ALPHA,
	}, []string{"operation"})
	abandoned = metrics.NewCounter(&metrics.CounterOpts{
		Name:           "infra_backup_final_backups_abandoned_total",
		Help:           "Number of guests that were released although their final backup had failed.",
		StabilityLevel: metrics.ALPHA,
	})
	overdueContracts = metrics.NewGauge(&metrics.GaugeOpts{
		Name:           "infra_backup_overdue_contracts",
		Help:           "Guests without a backup for two intervals, except guests that their owners have stopped.",
		StabilityLevel: metrics.ALPHA,
	})
	waitingContracts = metrics.NewGauge(&metrics.GaugeOpts{
		Name:           "infra_backup_waiting_contracts",
		Help:           "ComputeContracts whose guest cannot start because its data cannot be restored.",
		StabilityLevel: metrics.ALPHA,
	})
	registered sync.Once
)

// RegisterMetrics registers the package's metrics. Call it even if the controller is disabled, so that
// alerts always have a series to evaluate.
func RegisterMetrics() {
	registered.Do(func() {
		legacyregistry.MustRegister(operations, durations, abandoned, overdueContracts, waitingContracts)
		for _, operation := range []string{operationBackup, operationFinalBackup, operationRestore, operationMaintenance} {
			operations.WithLabelValues(operation, "success").Add(0)
			operations.WithLabelValues(operation, "failure").Add(0)
		}
	})
}

// measure counts an operation that has ended with the error at err. It takes a pointer so that a caller
// can defer it.
func (p *pass) measure(operation string, err *error) { //nolint:gocritic // see above
	switch {
	case *err == nil:
		operations.WithLabelValues(operation, "success").Inc()
		durations.WithLabelValues(operation).Observe(p.Clock.Since(p.began).Seconds())
	case isFailure(*err) && !errors.Is(*err, context.Canceled):
		operations.WithLabelValues(operation, "failure").Inc()
	}
}
