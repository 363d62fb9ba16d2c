package api

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// setPhase writes the observed phase of an Infra.
func (s *server) setPhase(t *testing.T, name string, phase v1alpha1.DeploymentPhase) *v1alpha1.Infra {
	t.Helper()
	a := s.must(t, request{method: http.MethodPatch, path: infras + "/" + name + "/status", kind: mergePatch,
		body: fmt.Sprintf(`{"status":{"phase":%q}}`, phase)})
	i := decode[v1alpha1.Infra](t, a.body)
	return &i
}

// published returns the phase in the record.
func published(t *testing.T, a *account, name string) string {
	t.Helper()
	value, _ := a.get(t, name)
	status, _ := value["status"].(record)
	phase, _ := status["phase"].(string)
	return phase
}

// Status writes succeed during a PDS outage. After the outage, the server publishes only the last
// status, with one write.
func TestStatusDuringAnOutage(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		e.create(t, newInfra("a", "x"))
		e.proxy.Set(testproxy.Fault{Kind: testproxy.Refused})
		for _, phase := range []v1alpha1.DeploymentPhase{v1alpha1.PhaseDeploying, v1alpha1.PhaseDeployed, v1alpha1.PhaseDegraded} {
			if got := e.setPhase(t, "a", phase); got.Status.Phase != phase {
				t.Errorf("phase %q, want %q", got.Status.Phase, phase)
			}
			time.Sleep(600 * time.Millisecond) // This exceeds the batching delay, so the server tries to publish each status.
		}
		puts := e.proxy.Calls("com.atproto.repo.putRecord")
		e.proxy.Clear()
		waitFor(t, "publishing", func() error {
			if got := published(t, a, "a"); got != "degraded" {
				return fmt.Errorf("phase in the record = %q, want degraded", got)
			}
			return nil
		})
		waitFor(t, "InSync", func() error {
			i, err := e.cached(t.Context(), "a")
			if err != nil {
				return err
			}
			if _, cid := a.get(t, "a"); i.Status.Record.Direction != v1alpha1.DirectionInSync || i.Status.Record.CID != cid {
				return fmt.Errorf("record %s, status %+v", cid, i.Status.Record)
			}
			return nil
		})
		if n := e.proxy.Calls("com.atproto.repo.putRecord") - puts; n != 1 {
			t.Errorf("got %d putRecord calls, want 1", n)
		}
	})
}

// Label changes, and status changes that do not affect the published fields, cause no write to the
// PDS.
func TestUnchangedStatusIsNotPublished(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.create(t, newInfra("a", "x"))
	e.setPhase(t, "a", v1alpha1.PhaseStaged)
	waitFor(t, "publishing", func() error {
		if got := published(t, e.account, "a"); got != "staged" {
			return fmt.Errorf("phase in the record = %q, want staged", got)
		}
		return nil
	})
	rev := e.account.rev(t)
	for i := range 5 {
		e.must(t, request{method: http.MethodPatch, path: infras + "/a/status", kind: mergePatch,
			body: fmt.Sprintf(`{"status":{"observedGeneration":%d}}`, i)})
		e.must(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch,
			body: fmt.Sprintf(`{"metadata":{"labels":{"n":"%d"}}}`, i)})
	}
	time.Sleep(1500 * time.Millisecond) // three times the batching delay
	if now := e.account.rev(t); now != rev {
		t.Errorf("rev = %s, want %s", now, rev)
	}
}

// Another client edits a record and removes the published status. The edit takes effect, and the
// server publishes the status again.
func TestStatusIsWrittenBack(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		e.create(t, newInfra("a", "x"))
		e.setPhase(t, "a", v1alpha1.PhaseDeployed)
		waitFor(t, "publishing", func() error { return contains(a.raw(t, "a"), "deployed") })
		for i := range 5 { // A client that only drops the status must not cause StatusContested.
			want := fmt.Sprintf("edit %d", i)
			a.put(t, "a", infraRecord(want))
			waitFor(t, "writing back", func() error { return contains(a.raw(t, "a"), "deployed", want) })
		}
		if c := condition(e.infra(t, "a"), v1alpha1.ConditionStatusContested); c.Status == metav1.ConditionTrue {
			t.Errorf("StatusContested = %+v, want it not to be True", c)
		}
	})
}

// In this test, two independent installations share one account. Each tries to publish a different
// status in the same record. They must eventually stop overwriting each other's status, and one
// installation must report StatusContested. Neither installation may lose an edit of the
// declaration.
func TestTwoInstallationsShareOneAccount(t *testing.T) {
	t.Parallel()
	a := onEmbedded(t)
	one, two := newEnv(t, a), newEnv(t, a)
	one.create(t, newInfra("a", "x"))
	one.setPhase(t, "a", v1alpha1.PhaseDeployed)
	two.infra(t, "a")
	two.setPhase(t, "a", v1alpha1.PhaseReleased)
	waitFor(t, "condition StatusContested", func() error {
		for _, e := range []*env{one, two} {
			if condition(e.infra(t, "a"), v1alpha1.ConditionStatusContested).Status == metav1.ConditionTrue {
				return nil
			}
		}
		return fmt.Errorf("neither server has the condition at rev %s", a.rev(t))
	})
	quiet := 0
	last := a.rev(t)
	waitFor(t, "the rev to stop changing", func() error {
		time.Sleep(500 * time.Millisecond)
		now := a.rev(t)
		if quiet++; now != last {
			quiet, last = 0, now
		}
		if quiet < 6 {
			return fmt.Errorf("rev %s", now)
		}
		return nil
	})
	// Edits of the declaration still work on both servers.
	for i, e := range []*env{one, two} {
		e.change(t, "a", func(obj *v1alpha1.Infra) { obj.Spec.Description = fmt.Sprintf("edit %d", i) })
	}
	if x, y := one.infra(t, "a"), two.infra(t, "a"); x.Spec.Description != "edit 1" || y.Spec.Description != "edit 1" {
		t.Errorf("descriptions = %q and %q, want edit 1 on both servers", x.Spec.Description, y.Spec.Description)
	}
}

// A new object has the Reconciling condition from the start. Without that condition, kstatus-based
// tools would report the object as ready before any controller has seen it.
func TestFirstVersionIsReconciling(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.create(t, newInfra("created", "x"))
	e.account.put(t, "ingested", infraRecord("x"))
	e.account.put(t, "invalid", record{"$type": infraCollection, "contracts": "not a list"})
	for _, name := range []string{"created", "ingested", "invalid"} {
		if c := condition(e.infra(t, name), "Reconciling"); c.Status != "True" {
			t.Errorf("%s: Reconciling = %+v, want True", name, c)
		}
	}
}
