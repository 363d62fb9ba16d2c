// Package monitoring tests artifacts/monitoring. It runs the alert tests in rules_test.yaml on the
// Prometheus engine, and checks every rule and dashboard expression against metrics.txt.
//
// It is a separate module to keep the Prometheus dependencies out of the main one. promtool can also
// run rules_test.yaml, but is four times as large because it includes every service discovery
// mechanism.
package monitoring
