package infra

import (
	"strings"
	"testing"

	"k8s.io/component-base/metrics/legacyregistry"
	"k8s.io/component-base/metrics/testutil"
)

// The metrics report how many workspaces are bound and how many are gone. The controller checks the
// workspaces in rounds, and another metric counts the incomplete rounds.
func TestWorkspaceMetrics(t *testing.T) {
	registerMetrics()
	registerMetrics() // A second controller registers them again.
	before, err := testutil.GetCounterMetricValue(workspaceRounds.WithLabelValues("incomplete"))
	if err != nil {
		t.Fatal(err)
	}
	observeWorkspaces(3, 1, false)
	want := `
# HELP infra_controller_workspaces [ALPHA] Number of kcp workspaces by state: bound (binds the APIExport) or gone (still has objects but no longer binds it).
# TYPE infra_controller_workspaces gauge
infra_controller_workspaces{state="bound"} 3
infra_controller_workspaces{state="gone"} 1
`
	if err := testutil.GatherAndCompare(legacyregistry.DefaultGatherer, strings.NewReader(want), "infra_controller_workspaces"); err != nil {
		t.Error(err)
	}
	after, err := testutil.GetCounterMetricValue(workspaceRounds.WithLabelValues("incomplete"))
	if err != nil || after != before+1 {
		t.Errorf("incomplete rounds = %v, want %v + 1 (error: %v)", after, before, err)
	}
}
