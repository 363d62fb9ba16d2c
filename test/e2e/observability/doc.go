// Package observability tests the traces and audit events that kube-apiserver and the server produce
// for the same request. Its control plane audits and traces every request.
package observability
