package metrics

import (
	"time"

	"k8s.io/component-base/metrics"

	"socialweb.computer/infra-apiserver/internal/util/buildinfo"
)

var (
	lagSeconds = gauge("ingest_lag_seconds",
		"How long the views of a repository have lagged behind its latest known state; 0 if they are current.", "workspace", "atprotorepo")
	lagRevs = gauge("ingest_lag_revs",
		"Number of known commits that the views of a repository do not reflect yet; 1 if the number is unknown.", "workspace", "atprotorepo")
	reachable = gauge("repository_reachable",
		"Whether the PDS of a repository answered the last call (1) or not (0).", "workspace", "atprotorepo")
	streaming = gauge("repository_streaming",
		"Whether the event source of a repository is connected (1) or not (0).", "workspace", "atprotorepo")
	pointsLeft = gauge("pds_write_points_left",
		"Write points remaining in the account's tightest rate limit window, as reported by the PDS; absent if not reported in this window.", "workspace", "atprotorepo")
	repositories = gauge("repositories",
		"Number of repositories referenced by AtprotoRepos, by state: mounted, or waiting to be mounted.", "state")
	intents = gauge("intents_pending",
		"Number of open intents in etcd: live (the writer may be active) or expired (the writer is gone). All replicas report the same value.", "state")
	publishing = gauge("publisher_leading",
		"Whether this replica is the one that publishes statuses (1) or not (0).")
	unpublished = gauge("publisher_pending",
		"Number of objects that the publisher has yet to process or retry; 0 on replicas that do not publish.")
	oldestUnpublished = gauge("publisher_oldest_pending_seconds",
		"How long the oldest object in publisher_pending has waited.")
	writesQueued = gauge("writes_queued",
		"Number of writes that are waiting in this replica's write queues for their turn at a PDS.")
	build = gauge("build_info",
		"The running version, as a label; always 1.", "version")
	databaseBytes = gauge("database_bytes",
		"Size of the store in PostgreSQL in bytes, including indexes; absent without --database. All replicas report the same value.")
	databaseRows = gauge("database_rows",
		"Number of rows in the PostgreSQL store: live, or dead (using space until the next vacuum).", "state")
	certificate = gauge("serving_certificate_expiration_timestamp_seconds",
		"Expiration time of the current serving certificate, in seconds since the epoch; absent if there is none.")
)

// collector reports the gauges at each scrape.
type collector struct{ metrics.BaseStableCollector }

var _ metrics.StableCollector = (*collector)(nil)

func newCollector() *collector { return &collector{} }

// DescribeWithStability implements metrics.StableCollector.
func (*collector) DescribeWithStability(ch chan<- *metrics.Desc) {
	for _, d := range []*metrics.Desc{
		lagSeconds, lagRevs, reachable, streaming, pointsLeft, repositories, intents, publishing, unpublished, oldestUnpublished, writesQueued, build, certificate,
		workspaceObjects, workspaceBytes, workspaceLimit, databaseBytes, databaseRows, sessionEnd,
	} {
		ch <- d
	}
}

// CollectWithStability implements metrics.StableCollector.
func (*collector) CollectWithStability(ch chan<- metrics.Metric) {
	report := func(d *metrics.Desc, v float64, labels ...string) {
		ch <- metrics.NewLazyConstMetric(d, metrics.GaugeValue, v, labels...)
	}
	s, mounted := current()
	for _, r := range s.Repositories {
		report(lagSeconds, r.Lag.Seconds(), r.Workspace, r.Name)
		report(lagRevs, float64(r.LagRevs), r.Workspace, r.Name)
		report(reachable, number(r.Reachable), r.Workspace, r.Name)
		report(streaming, number(r.Streaming), r.Workspace, r.Name)
		if r.WritePointsKnown {
			report(pointsLeft, float64(r.WritePoints), r.Workspace, r.Name)
		}
	}
	report(build, 1, buildinfo.Version())
	report(repositories, float64(mounted), "mounted")
	report(repositories, float64(s.Waiting), "waiting")
	report(intents, float64(s.IntentsLive), "live")
	report(intents, float64(s.IntentsExpired), "expired")
	report(publishing, number(s.Publishing))
	report(unpublished, float64(s.Unpublished))
	report(oldestUnpublished, s.OldestUnpublished.Seconds())
	report(writesQueued, float64(s.WritesQueued))
	for label, w := range workspaces(time.Now()) {
		report(workspaceObjects, float64(w.Objects), label)
		report(workspaceBytes, float64(w.Bytes), label)
	}
	for name, n := range workspaceLimits() {
		report(workspaceLimit, n, name)
	}
	for _, usage := range sources.databases.all() {
		if u := usage(); u.Bytes > 0 {
			report(databaseBytes, float64(u.Bytes))
			report(databaseRows, float64(u.Rows), "live")
			report(databaseRows, float64(u.DeadRows), "dead")
			break // Only tests register more than one database.
		}
	}
	for repo, end := range sessionEnds() {
		report(sessionEnd, float64(end.Unix()), repo[0], repo[1])
	}
	if end := certificateEnd(); !end.IsZero() {
		report(certificate, float64(end.Unix()))
	}
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
