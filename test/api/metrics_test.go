//go:build postgres

package api

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/apiserver"
	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
	"socialweb.computer/infra-apiserver/internal/testutil/testinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var updateMetrics = flag.Bool("update-metrics", false, "write artifacts/monitoring/metrics.txt again")

// metricsFile lists the metrics that the dashboard and the alert rules may use. TestMetrics checks
// that the file lists all of this project's metrics. The file does not have to list every metric of
// the generic API server, and TestMetrics ignores the unlisted ones.
const metricsFile = "../../artifacts/monitoring/metrics.txt"

// newExercisedEnv starts a server and triggers every kind of event that has a metric.
func newExercisedEnv(t *testing.T) *env {
	t.Helper()
	pds := testpds.StartDev(t, testpds.Options{RateLimits: true, Accounts: []string{"alice", "bob"}})
	a := &account{Account: pds.Accounts[0], pds: pds}
	registerSecret(a.Password)
	a.login(t)
	counting := func(o *apiserver.Options) {
		o.Recommended.Etcd.StorageConfig.CountMetricPollPeriod = 100 * time.Millisecond
		o.Quota.MaxObjects, o.Quota.MaxBytes = 1, "1Mi"
		o.Database, o.Recommended.Etcd.StorageConfig.Transport.ServerList = testpostgres.New(t).DSN(), nil
		allowShards(t, o)
	}
	e := &env{server: newServerWith(t, pds.PLCURL, counting), account: a, proxy: newProxy(t, a)}
	e.mount(t, withoutEvents)
	e.createAndSync(t, newInfra("a", "by the API"))
	e.setPhase(t, "a", v1alpha1.PhaseDeployed)
	waitFor(t, "published status", func() error {
		_, cid := a.get(t, "a")
		if i, err := e.cached(t.Context(), "a"); err != nil || i.Status.Record.CID != cid {
			return fmt.Errorf("record %s, object %+v, %w", cid, i.Status.Record, err)
		}
		return contains(a.raw(t, "a"), "deployed")
	})
	// The edit arrives while the server's write is in flight, so that no earlier read can prevent the conflict.
	_, cid := a.get(t, "a")
	e.proxy.Set(testproxy.Fault{Kind: testproxy.Slow, Times: 1, Before: func() {
		if written, err := a.swap(t.Context(), "a", cid, infraRecord("by the PDS")); !written {
			t.Errorf("the other client's edit was not written: %v", err)
		}
	}}, "com.atproto.repo.putRecord")
	e.must(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch, body: `{"spec":{"description":"again"}}`})
	e.account.put(t, "bad", record{"$type": infraCollection, "contracts": "none"})
	e.objects(t)
	if err := e.client.Infras().Delete(t.Context(), "a", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	bounded := e.throughKCP(t, "bounded")
	bounded.must(t, request{method: http.MethodPost, path: collections, body: collectionManifest("a")})
	checkQuotaRefusal(t, "a second object", bounded.do(t, request{method: http.MethodPost, path: collections, body: collectionManifest("b")}), "objects", "bounded")
	if a := e.throughKCP(t, "*").do(t, request{method: http.MethodPost, path: collections, body: "{}"}); a.status < 400 {
		t.Errorf("a write to all workspaces: %d, want an error", a.status)
	}
	e.setRepo(t, func(s *v1alpha1.AtprotoRepoSpec) { s.EventSource, s.JetstreamURL = v1alpha1.EventSourceFirehose, "" })
	e.awaitRepo(t, v1alpha1.ConditionReady, metav1.ConditionTrue)
	e.create(t, newInfra("last", "by a connection of its own")) // The response reports the remaining rate limit.
	e.mountExpiringSession(t, pds.URL, pds.Accounts[1].DID)
	return e
}

// mountExpiringSession adds an AtprotoRepo whose OAuth session ends tomorrow, and waits for its condition.
func (e *env) mountExpiringSession(t *testing.T, pds, did string) {
	t.Helper()
	key, err := atcrypto.GeneratePrivateKeyP256()
	if err != nil {
		t.Fatal(err)
	}
	e.server.credential(t, "default", "session", "", "")
	session := fmt.Sprintf(`{"did": %q, "pds": %q, "tokenEndpoint": "%[2]s/token", "expiresAt": %q, "dpopKey": %q, "tokens": {"access": "a", "refresh": "r"}}`,
		did, pds, time.Now().Add(24*time.Hour).Format(time.RFC3339), key.Multibase())
	registerSecret(key.Multibase())
	if err := os.WriteFile(filepath.Join(e.creds, "default", "session", "oauth"), []byte(session), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := e.client.AtprotoRepos().Create(t.Context(), &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: "session"},
		Spec:       v1alpha1.AtprotoRepoSpec{DID: did, PDS: pds, CredentialsRef: &v1alpha1.CredentialsReference{Name: "session"}},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	testinfra.AwaitRepo(t, e.client.AtprotoRepos(), "session", v1alpha1.ConditionSessionExpiring, metav1.ConditionTrue)
}

// expectedMetric identifies a metric whose value must increase during the test. If the metric is a
// gauge, its value only has to be nonzero.
type expectedMetric struct {
	name   string
	labels map[string]string
}

// awaitMetrics scrapes the server until all expected metrics and the object count are present, and
// returns the last result. It retries for three reasons:
//   - The object count is updated only periodically.
//   - That count disappears when another test's server stops, because all servers share one metrics
//     registry.
//   - The metrics for workspace usage and for events can be delayed.
func (e *env) awaitMetrics(t *testing.T, before map[string]family, all []expectedMetric) (shown map[string]family) {
	t.Helper()
	waitFor(t, "the expected metrics", func() error {
		if shown = e.scrape(t); len(shown["apiserver_resource_objects"].series) == 0 {
			return errors.New("no objects were counted")
		}
		for _, c := range all {
			name := "infra_apiserver_" + c.name
			if was, is := before[name].sum(c.labels), shown[name].sum(c.labels); is <= was && shown[name].kind != "gauge" || is == 0 {
				return fmt.Errorf("%s%v: %v, before %v", name, c.labels, is, was)
			}
		}
		return nil
	})
	return shown
}

// /metrics exposes every metric in the catalog with its labels, and the metrics reflect the
// server's activity. The list in metricsFile is up to date.
func TestMetrics(t *testing.T) {
	t.Parallel()
	before := newServer(t, "http://127.0.0.1:1").scrape(t)
	e := newExercisedEnv(t)
	after := e.awaitMetrics(t, before, []expectedMetric{
		{"pds_request_duration_seconds", map[string]string{"method": "com.atproto.repo.putRecord", "code": "200"}},
		{"pds_request_duration_seconds", map[string]string{"method": "com.atproto.repo.putRecord", "code": "400"}}, // the failed swap
		{"pds_swap_conflicts_total", map[string]string{"resource": "infras", "operation": "update"}},
		{"record_writes_total", map[string]string{"resource": "infras", "operation": "create", "result": "committed"}},
		{"record_writes_total", map[string]string{"resource": "infras", "operation": "delete", "result": "committed"}},
		{"view_transactions_total", map[string]string{"operation": "putView", "result": "committed"}},
		{"record_decode_errors_total", map[string]string{"collection": infraCollection}},
		{"barrier_wait_duration_seconds", map[string]string{"result": "ok"}},
		{"barrier_catchups_total", map[string]string{"by": "comparison"}},
		{"ingest_resyncs_total", map[string]string{"reason": "first_connect"}},
		{"ingest_events_total", map[string]string{"kind": "Gap"}},
		{"publisher_writes_total", map[string]string{"result": "published"}},
		{"repositories", map[string]string{"state": "mounted"}},
		{"publisher_leading", nil},
		{"workspace_objects", map[string]string{"workspace": "bounded"}},
		{"workspace_bytes", map[string]string{"workspace": "bounded"}},
		{"workspace_limit", map[string]string{"resource": "objects"}},
		{"workspace_writes_total", map[string]string{"workspace": "bounded"}},
		{"workspace_refused_total", map[string]string{"workspace": "bounded", "limit": "objects"}},
		{"door_refusals_total", nil},
		{"database_bytes", nil},
		{"serving_certificate_expiration_timestamp_seconds", nil},
		{"oauth_session_expiration_timestamp_seconds", map[string]string{"atprotorepo": "session"}},
		{"pds_write_points_left", map[string]string{"workspace": "default", "atprotorepo": repoName}},
	})
	for _, m := range metrics.Catalog() {
		f, ok := after[m.Name]
		if !ok || f.kind != m.Type {
			t.Errorf("%s: %q, want a %s", m.Name, f.kind, m.Type)
			continue
		}
		for _, l := range f.labels {
			if l != "le" && !slices.Contains(m.Labels, l) {
				t.Errorf("%s has the label %s, which is not in the catalog", m.Name, l)
			}
		}
	}
	checkMetricsFile(t, after)
}

// line formats a metric family as a line of metricsFile.
func (f family) line(name string) string {
	labels := slices.DeleteFunc(slices.Clone(f.labels), func(l string) bool { return l == "le" })
	return strings.TrimSpace(fmt.Sprintf("%s %s %s", name, f.kind, strings.Join(labels, ",")))
}

func checkMetricsFile(t *testing.T, shown map[string]family) {
	t.Helper()
	b, err := os.ReadFile(metricsFile)
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for name := range shown {
		if strings.HasPrefix(name, "infra_apiserver_") {
			names[name] = true
		}
	}
	var comment, lines []string
	for _, line := range strings.Split(strings.TrimSpace(string(b)), "\n") {
		if strings.HasPrefix(line, "#") {
			comment = append(comment, line)
			continue
		}
		name, _, _ := strings.Cut(line, " ")
		names[name] = true
	}
	for _, name := range keys(names) {
		f, ok := shown[name]
		if !ok {
			t.Errorf("%s lists %s, which is missing from /metrics", metricsFile, name)
		}
		lines = append(lines, f.line(name))
	}
	want := strings.Join(append(comment, lines...), "\n") + "\n"
	switch {
	case string(b) == want:
	case *updateMetrics:
		if err := os.WriteFile(metricsFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("%s is out of date; run: go test -tags postgres ./test/api -run TestMetrics -update-metrics", metricsFile)
	}
}
