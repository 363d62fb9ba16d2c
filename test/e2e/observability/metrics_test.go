//go:build e2e

package observability

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// get sends a GET request with the credentials in c.
func get(ctx context.Context, c *rest.Config, path string) (status int, body string, err error) {
	a, err := harness.Get(ctx, c, path)
	return a.Status, string(a.Body), err
}

// The RBAC objects in servicemonitor.yaml allow Prometheus to read /metrics and nothing else. The
// response contains every metric in the catalog. Other accounts cannot read /metrics.
func TestPrometheusReadsMetrics(t *testing.T) {
	t.Parallel()
	root, err := testkubectl.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.ReadFile(filepath.Join(root, "artifacts", "monitoring", "servicemonitor.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	documents := slices.DeleteFunc(strings.Split(string(file), "\n---\n"), func(d string) bool {
		return strings.Contains(d, "\nkind: ServiceMonitor\n") // This kind requires the Prometheus Operator.
	})
	if len(documents) != 2 {
		t.Fatalf("%q, want a ClusterRole and its binding", documents)
	}
	k := plane.Kubectl(t)
	k.RunIn(t, strings.Join(documents, "\n---\n"), "apply", "-f", "-")
	k.Run(t, "create", "namespace", "monitoring")
	token := func(account string) string {
		k.Run(t, "create", "serviceaccount", account, "-n", "monitoring")
		return strings.TrimSpace(k.Run(t, "create", "token", account, "-n", "monitoring"))
	}
	as := func(token string) *rest.Config {
		c := plane.Replicas[0].Direct(plane.Anonymous())
		c.BearerToken = token
		return c
	}
	prometheus, other := token("prometheus-k8s"), token("somebody")
	harness.Eventually(t, func(context.Context) error { // Wait for RBAC to propagate first, because the server caches denials.
		if r := k.Do(t, "", "auth", "can-i", "get", "/metrics", "--as=system:serviceaccount:monitoring:prometheus-k8s"); r.Code != 0 {
			return fmt.Errorf("%s%s", r.Out, r.Err)
		}
		return nil
	})
	// These metrics may be absent. Each one requires a PDS with rate limits, a workspace limit,
	// PostgreSQL or an OAuth login.
	optional := []string{"infra_apiserver_pds_write_points_left", "infra_apiserver_workspace_limit", "infra_apiserver_workspace_refused_total", "infra_apiserver_database_bytes", "infra_apiserver_database_rows", "infra_apiserver_oauth_session_expiration_timestamp_seconds"}
	harness.Eventually(t, func(ctx context.Context) error { // Some metrics appear only after the first poll or the first published status.
		status, body, err := get(ctx, as(prometheus), "/metrics")
		if err != nil || status != http.StatusOK {
			t.Fatalf("GET /metrics = %d %s %v, want 200", status, body, err)
		}
		for _, m := range metrics.Catalog() {
			if !strings.Contains(body, "# TYPE "+m.Name+" "+m.Type) && !slices.Contains(optional, m.Name) {
				return fmt.Errorf("/metrics lacks %s", m.Name)
			}
		}
		return nil
	})
	for who, c := range map[string]*rest.Config{"another account": as(other), "nobody": as("")} {
		if status, _, err := get(t.Context(), c, "/metrics"); err != nil || status != http.StatusForbidden {
			t.Errorf("%s got %d %v, want 403", who, status, err)
		}
	}
	if status, _, err := get(t.Context(), as(prometheus), "/apis/socialweb.computer/v1alpha1/infras"); err != nil || status != http.StatusForbidden {
		t.Errorf("Prometheus got %d %v when listing Infras, want 403", status, err)
	}
}
