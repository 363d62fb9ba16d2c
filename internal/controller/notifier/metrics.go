package notifier

import (
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"

	"socialweb.computer/infra-apiserver/internal/problem"
)

var (
	problemsGauge = metrics.NewGaugeVec(&metrics.GaugeOpts{
		Name:           "infra_controller_problems",
		Help:           "Problems of the default workspace by severity: critical or warning. Only the leader counts them.",
		StabilityLevel: metrics.ALPHA,
	}, []string{"severity"})
	registered sync.Once
)

// RegisterMetrics registers the gauge, so that its alert always has a series to evaluate.
func RegisterMetrics() {
	registered.Do(func() {
		legacyregistry.MustRegister(problemsGauge)
		setGauge(nil)
	})
}

func setGauge(problems []problem.Problem) {
	counts := map[problem.Severity]float64{problem.Critical: 0, problem.Warning: 0}
	for i := range problems {
		counts[problems[i].Severity]++
	}
	for severity, count := range counts {
		problemsGauge.WithLabelValues(string(severity)).Set(count)
	}
}
