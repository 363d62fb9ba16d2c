// Package cases tests this server for bugs that are known from other API servers with custom
// storage. The tests are grouped by category, and use HTTP like any client. By default they run
// against the dev server. With the e2e build tag, they run against two replicas behind the
// aggregator of a real control plane.
package cases
