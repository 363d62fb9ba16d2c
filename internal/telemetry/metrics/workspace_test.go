package metrics

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// TestSeriesOfWorkspaces checks that a workspace's usage is reported, and that the workspace keeps
// its series for a while after its objects are gone.
func TestSeriesOfWorkspaces(t *testing.T) {
	Register()
	const ws = "of-this-test"
	usage := []Workspace{{ws, 3, 300}}
	end := AddWorkspaces(func() []Workspace { return usage })
	defer end()
	defer AddWorkspaces(func() []Workspace { return []Workspace{{ws, 2, 400}} })()
	defer AddWorkspaceLimits(10, 0)()
	defer AddWorkspaceLimits(5, 7000)()
	WorkspaceWrite(ws)
	WorkspaceRefused(ws, LimitObjects)
	for name, want := range map[string]string{
		"workspace_objects":       ws + " 3",
		"workspace_bytes":         ws + " 400",
		"workspace_writes_total":  ws + " 1",
		"workspace_refused_total": "objects/" + ws + " 1",
	} {
		if got := gathered(t, name); !slices.Contains(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	if got := fmt.Sprint(gathered(t, "workspace_limit")); got != "[bytes 7000 objects 5]" {
		t.Errorf("limits = %s, want 7000 bytes and 5 objects", got)
	}
	usage = nil
	if gone := workspaceSeries.evict(map[string]bool{}, time.Now().Add(workspaceIdle/2)); slices.Contains(gone, ws) {
		t.Error("workspace evicted before its idle timeout")
	}
}

// TestWorkspacesBeyondTheBound reports more than MaxWorkspaces workspaces. The excess workspaces
// must share one series until another series becomes free. A workspace that has its own series must
// keep it for as long as the workspace exists.
func TestWorkspacesBeyondTheBound(t *testing.T) {
	t.Parallel()
	s, now := seriesAllocator{limit: 2}, time.Now()
	take := func(ws, want string, at time.Time) {
		t.Helper()
		if got := s.take(ws, at); got != want {
			t.Errorf("label of %s = %s, want %s", ws, got, want)
		}
	}
	take("a", "a", now)
	take("b", "b", now)
	take("c", Others, now)
	later := now.Add(workspaceIdle + time.Second)
	if gone := s.evict(map[string]bool{"a": true}, later); fmt.Sprint(gone) != "[b]" {
		t.Errorf("evicted = %s, want [b]", gone)
	}
	take("c", "c", later)
	take("b", Others, later)
	take("a", "a", later)
}

// TestDeletedWorkspaceLosesSeries checks that a scrape removes the counters of idle workspaces that
// no longer exist.
func TestDeletedWorkspaceLosesSeries(t *testing.T) {
	Register()
	const ws = "gone-with-this-test"
	WorkspaceWrite(ws)
	WorkspaceRefused(ws, LimitInflight)
	workspaces(time.Now().Add(2 * workspaceIdle))
	for _, name := range []string{"workspace_writes_total", "workspace_refused_total"} {
		for _, s := range gathered(t, name) {
			if s == ws+" 1" || s == "inflight/"+ws+" 1" {
				t.Errorf("%s still has %s", name, s)
			}
		}
	}
}
