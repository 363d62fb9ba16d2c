// Package testplane configures the Kubernetes programs of a control plane on loopback, with this server behind its
// APIService. The harness of the end-to-end tests and `make run-cluster` share it.
package testplane
