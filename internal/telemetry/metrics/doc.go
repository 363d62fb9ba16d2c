// Package metrics defines the metrics that this server adds to those of a generic Kubernetes API server.
// They are registered with component-base at stability level Alpha and served at /metrics.
//
// Callers record events through the functions of this package. State, such as ingest lag and queue length,
// is collected at each scrape from the sources registered with AddSource, so an unmounted repository leaves
// no series behind.
//
// No label contains a value that a client or a PDS can choose freely. Objects and PDS hosts have no series.
// AtprotoRepos have series by workspace and name, because only administrators can create them.
// MaxRepositories and MaxWorkspaces limit the number of per-repository and per-workspace series.
package metrics
