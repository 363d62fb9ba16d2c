package api

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Two replicas with the same etcd behave as one server. Each replica sees the other's writes in
// reads and watches, with the same resourceVersion. Concurrent writes lose nothing. If one replica
// stops, the other continues all work.
func TestTwoReplicas(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		second := &env{server: e.startReplica(t), account: a, proxy: e.proxy}
		replicas := []*env{e, second}
		w := second.watch(t, infras+"?watch=1&resourceVersion="+second.rv(t))
		for i := range 20 {
			writer, reader := replicas[i%2], replicas[(i+1)%2]
			made := writer.create(t, newInfra(fmt.Sprintf("o%d", i), "x"))
			if got := reader.infra(t, made.Name); number(t, got.ResourceVersion) < number(t, made.ResourceVersion) || got.UID != made.UID {
				t.Errorf("%s: created at resourceVersion %s, but the other replica returned %s or another UID", made.Name, made.ResourceVersion, got.ResourceVersion)
			}
			waitFor(t, "one resourceVersion of "+made.Name, func() error { // The server may still be marking the object as in sync.
				if a, b := writer.infra(t, made.Name), reader.infra(t, made.Name); a.ResourceVersion != b.ResourceVersion {
					return fmt.Errorf("resourceVersions %s and %s differ", a.ResourceVersion, b.ResourceVersion)
				}
				return nil
			})
			if _, ok := reader.objects(t)[made.Name]; !ok {
				t.Errorf("%s is missing from the other replica's list", made.Name)
			}
			w.untilType(t, "ADDED", made.Name)
		}
		var g errgroup.Group
		for i := range 40 {
			g.Go(func() error {
				for end := time.Now().Add(3 * waitTimeout); ; {
					r := replicas[i%2].do(t, request{method: http.MethodPatch, path: infras + "/o0", kind: mergePatch, body: fmt.Sprintf(`{"metadata":{"labels":{"l%d":"x"}}}`, i)})
					switch {
					case r.status == http.StatusOK:
						return nil
					case r.status == http.StatusGatewayTimeout && time.Now().Before(end): // Contended writes can time out on a slow machine.
					case r.status == http.StatusTooManyRequests && time.Now().Before(end): // Nothing was written, and every client retries.
					default:
						return fmt.Errorf("label: %d %s", r.status, r.body)
					}
				}
			})
		}
		g.Go(func() error {
			for i := range 20 {
				value, _ := a.get(t, "o0")
				value["description"] = fmt.Sprint(i)
				a.put(t, "o0", value)
			}
			return nil
		})
		if err := g.Wait(); err != nil {
			t.Error(err)
		}
		for _, r := range replicas {
			if got := r.infra(t, "o0"); len(got.Labels) != 40 || got.Spec.Description != "19" {
				t.Errorf("got %d labels and description %q, want 40 and 19", len(got.Labels), got.Spec.Description)
			}
		}
		e.stop()
		second.setPhase(t, "o1", v1alpha1.PhaseDeployed)
		waitFor(t, "the remaining replica to publish the status", func() error { return contains(a.raw(t, "o1"), "deployed") })
		if err := second.client.Infras().Delete(t.Context(), "o2", metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
		second.awaitSync(t)
		if err := second.compareWithRecords(t); err != nil {
			t.Error(err)
		}
	})
}
