// Package monitoring tests artifacts/monitoring. It runs the alert tests in rules_test.yaml on the
// Prometheus engine, and checks every rule and dashboard expression against metrics.txt.
//
// The package is a separate module to keep the Prometheus dependencies out of the main module.
// promtool can also run rules_test.yaml. However, promtool is four times as large as these tests,
// because it includes every service discovery mechanism.
package monitoring
