package api

import (
	"fmt"
	"net/http"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// In this test, the response to a putRecord call is lost, and then the PDS becomes unavailable. The
// server therefore cannot tell whether the record was written. Changes to the status and to labels
// must still succeed, and must not be lost. The object shows the new declaration once the server
// can read the record again.
func TestStatusUnderAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		e.create(t, newInfra("a", "before"))
		e.proxy.Set(testproxy.Fault{Kind: testproxy.LostAnswer, Before: func() {
			e.proxy.Set(testproxy.Fault{Kind: testproxy.Status500})
		}}, "com.atproto.repo.putRecord")
		put := e.do(t, request{method: http.MethodPatch, path: infras + "/a?fieldManager=putter", kind: mergePatch,
			body: `{"spec":{"description":"put"},"metadata":{"labels":{"put":"l"}}}`})
		if put.status != timedOut {
			t.Fatalf("the put: %d %s, want 504", put.status, put.body)
		}
		e.setPhase(t, "a", v1alpha1.PhaseDegraded)
		e.must(t, request{method: http.MethodPatch, path: infras + "/a?fieldManager=labeller", kind: mergePatch, body: `{"metadata":{"labels":{"between":"l"}}}`})
		if got := e.setPhase(t, "a", v1alpha1.PhaseDeployed); got.Spec.Description != "before" || got.Labels["between"] == "" {
			t.Errorf("during the outage: description = %q, labels = %v, want before and the new label", got.Spec.Description, got.Labels)
		}
		e.proxy.Clear()
		waitFor(t, "the declaration, the label and the status", func() error {
			got, err := e.cached(t.Context(), "a")
			if err != nil {
				return err
			}
			if got.Spec.Description != "put" || got.Labels["between"] == "" || got.Status.Phase != v1alpha1.PhaseDeployed || got.Generation != 2 {
				return fmt.Errorf("description %q, labels %v, phase %q, generation %d", got.Spec.Description, got.Labels, got.Status.Phase, got.Generation)
			}
			if phase := published(t, a, "a"); phase != "deployed" {
				return fmt.Errorf("phase in the record = %q, want deployed", phase)
			}
			return nil
		})
	})
}
