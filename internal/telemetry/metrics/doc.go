// Package metrics defines the metrics that this server adds to those of a generic Kubernetes API
// server. They are registered with component-base at stability level Alpha and served at /metrics.
//
// Callers record events through the functions of this package. State, such as ingest lag and queue
// length, comes from the sources that are registered with AddSource. The sources are read at each
// scrape, so an unmounted repository leaves no series behind.
//
// No label contains a value that a client or a PDS can choose freely, because such values could exhaust
// the monitoring system's memory. There is no series per object or per PDS host.
//
// Each AtprotoRepo has its own series, labeled by workspace and name, because only
// administrators can create AtprotoRepos. MaxRepositories and MaxWorkspaces limit the number of
// per-repository and per-workspace series.
package metrics
