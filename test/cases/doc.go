// Package cases tests this server for known failures of other API servers with custom storage, grouped
// by category. The tests use HTTP like any client. They run against dev or, with the e2e build tag,
// against two replicas behind the aggregator of a real control plane.
package cases
