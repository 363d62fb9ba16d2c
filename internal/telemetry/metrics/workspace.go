package metrics

import (
	"sync"
	"time"
)

// MaxWorkspaces is the maximum number of workspaces that have their own series. The remaining
// workspaces share the label Others. For that label, gauges report the maximum and counters report
// the sum.
const MaxWorkspaces = 1000

// workspaceIdle is how long a workspace without objects keeps its series after its last activity.
const workspaceIdle = time.Hour

var (
	workspaceObjects = gauge("workspace_objects",
		"Number of objects of all kinds that a workspace stores in etcd. All replicas report the same value.", "workspace")
	workspaceBytes = gauge("workspace_bytes",
		"Size in bytes of a workspace's objects in etcd. All replicas report the same value.", "workspace")
	workspaceLimit = gauge("workspace_limit",
		"Per-workspace limit for a resource (objects or bytes); absent if unlimited. The default workspace has no limit.", "resource")
	workspaceWrites = counter("workspace_writes_total",
		"Object writes (create, update, delete, status) made by requests in a workspace.", "workspace")
	workspaceRefused = counter("workspace_refused_total",
		"Operations rejected by a workspace limit: writes for objects and bytes; requests for write_rate, inflight and watches.", "workspace", "limit")
)

// Workspace is a snapshot of a workspace's usage.
type Workspace struct {
	// Name is the name of the workspace.
	Name string
	// Objects and Bytes are the number and total size of the workspace's objects in etcd.
	Objects int
	Bytes   int64
}

// WorkspaceWrite counts a write of an object.
func WorkspaceWrite(workspace string) {
	workspaceWrites.WithLabelValues(workspaceSeries.take(workspace, time.Now())).Inc()
}

// These are the values of the limit label of WorkspaceRefused.
const (
	// LimitObjects and LimitBytes are the quotas that reject writes.
	LimitObjects = "objects"
	LimitBytes   = "bytes"
	// LimitWriteRate, LimitInflight and LimitWatches are the limits that reject requests.
	LimitWriteRate = "write_rate"
	LimitInflight  = "inflight"
	LimitWatches   = "watches"
)

// WorkspaceRefused counts an operation that one of the limits above rejected.
func WorkspaceRefused(workspace, limit string) {
	workspaceRefused.WithLabelValues(workspaceSeries.take(workspace, time.Now()), limit).Inc()
}

// workspaceSeries tracks the workspaces that have their own series.
var workspaceSeries = seriesAllocator{limit: MaxWorkspaces}

// seriesAllocator assigns a limited number of series to workspaces in order of arrival. A workspace
// keeps its series for as long as the workspace exists. If its counter moved to another series, the
// value would be counted twice.
type seriesAllocator struct {
	limit int

	mu   sync.Mutex
	used map[string]time.Time // time of each workspace's last activity
}

// take returns the label for a workspace: its name, or Others if no series is free.
func (s *seriesAllocator) take(workspace string, now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.used[workspace]; !ok {
		if len(s.used) >= s.limit {
			return Others
		}
		if s.used == nil {
			s.used = map[string]time.Time{}
		}
	}
	s.used[workspace] = now
	return workspace
}

// evict frees the series of idle workspaces that no longer exist, and returns the names of those
// workspaces.
func (s *seriesAllocator) evict(present map[string]bool, now time.Time) (gone []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ws, last := range s.used {
		if !present[ws] && now.Sub(last) > workspaceIdle {
			delete(s.used, ws)
			gone = append(gone, ws)
		}
	}
	return gone
}

// AddWorkspaces adds workspace usage to the metrics until remove is called. The function "source"
// is called at each scrape and must not block.
func AddWorkspaces(source func() []Workspace) (remove func()) {
	return sources.workspaces.add(source)
}

// AddWorkspaceLimits adds the workspace quotas to the metrics until remove is called. Zero means no
// limit.
func AddWorkspaceLimits(objects int, bytes int64) (remove func()) {
	return sources.limits.add(map[string]float64{LimitObjects: float64(objects), LimitBytes: float64(bytes)})
}

// workspaces returns the usage from all sources, by label. If several sources or workspaces share a
// label, it uses the largest values.
func workspaces(now time.Time) map[string]Workspace {
	present, out := map[string]bool{}, map[string]Workspace{}
	for _, source := range sources.workspaces.all() {
		for _, w := range source() {
			present[w.Name] = true
			label := workspaceSeries.take(w.Name, now)
			o := out[label]
			out[label] = Workspace{label, max(o.Objects, w.Objects), max(o.Bytes, w.Bytes)}
		}
	}
	for _, ws := range workspaceSeries.evict(present, now) {
		workspaceWrites.Delete(map[string]string{"workspace": ws})
		for _, l := range []string{LimitObjects, LimitBytes, LimitWriteRate, LimitInflight, LimitWatches} {
			workspaceRefused.Delete(map[string]string{"workspace": ws, "limit": l})
		}
	}
	return out
}

// workspaceLimits returns the smallest value of each limit among all sources.
func workspaceLimits() map[string]float64 {
	out := map[string]float64{}
	for _, limits := range sources.limits.all() {
		for name, n := range limits {
			if old := out[name]; n > 0 && (old == 0 || n < old) {
				out[name] = n
			}
		}
	}
	return out
}
