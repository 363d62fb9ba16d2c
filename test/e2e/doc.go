// Package e2e tests the server as part of a real control plane. Package harness explains how to
// write a test. The tests have the build tag e2e, and `make e2e` runs them.
package e2e
