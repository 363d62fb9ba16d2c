package api

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// snapshot returns all Infras by name. If rv is "0", it reads the cache and does not contact the
// PDS.
func (s *server) snapshot(t *testing.T, rv string) map[string]v1alpha1.Infra {
	t.Helper()
	out := map[string]v1alpha1.Infra{}
	l, err := s.client.Infras().List(t.Context(), metav1.ListOptions{ResourceVersion: rv})
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range l.Items {
		out[i.Name] = i
	}
	return out
}

// populate creates ten objects with labels, half through the API and half at the PDS. One of the
// objects has a published status.
func populate(t *testing.T, e *env) {
	t.Helper()
	for i := range 10 {
		name := fmt.Sprintf("o%d", i)
		if i%2 == 0 {
			e.account.put(t, name, infraRecord("theirs"))
			e.infra(t, name)
		} else {
			e.create(t, newInfra(name, "ours"))
		}
		e.must(t, request{method: http.MethodPatch, path: infras + "/" + name, kind: mergePatch, body: `{"metadata":{"labels":{"l":"x"}}}`})
	}
	e.setPhase(t, "o1", v1alpha1.PhaseDeployed)
	waitFor(t, "publishing", func() error { return contains(e.account.raw(t, "o1"), "deployed") })
	e.awaitSync(t)
}

// A restart changes no field of any object, and the server picks up records that changed while it
// was stopped. The server also starts and serves its cache during a PDS outage.
func TestRestartChangesNothing(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	populate(t, e)
	before := e.snapshot(t, "")
	e.restart(t)
	if diff := cmp.Diff(before, e.snapshot(t, "")); diff != "" { // A consistent list waits for the full resync.
		t.Errorf("before (-), after (+):\n%s", diff)
	}

	e.restart(t, func() { e.proxy.Set(testproxy.Fault{Kind: testproxy.Refused}) })
	if diff := cmp.Diff(before, e.snapshot(t, "0")); diff != "" {
		t.Errorf("started without the PDS: before (-), after (+):\n%s", diff)
	}
	for _, path := range []string{infras, infras + "/o1"} {
		if a := e.do(t, request{path: path}); a.status != unavailable {
			t.Errorf("%s without the PDS: got %d %s, want 503", path, a.status, a.body)
		}
	}
	if a := e.do(t, request{method: http.MethodPatch, path: infras + "/o1", kind: mergePatch, body: `{"metadata":{"labels":{"l":"y"}}}`}); a.status != http.StatusOK {
		t.Errorf("a label without the PDS: got %d %s, want 200", a.status, a.body)
	}
	e.proxy.Clear()

	e.restart(t, func() {
		e.account.put(t, "o2", infraRecord("while it was down"))
		e.account.remove(t, "o3")
		e.account.put(t, "o10", infraRecord("while it was down"))
	})
	objects := e.objects(t)
	_, gone := objects["o3"]
	if objects["o2"].description != "while it was down" || objects["o10"].description != "while it was down" || gone || len(objects) != 10 {
		t.Errorf("objects = %v, want 10, with o2 edited, o3 deleted and o10 created", objects)
	}
	if got := e.infra(t, "o2"); got.UID != before["o2"].UID || got.Generation != before["o2"].Generation+1 {
		t.Errorf("o2 = %+v, want the same UID and the next generation after %+v", got.ObjectMeta, before["o2"].ObjectMeta)
	}
}

// The test stops the server and deletes all stored objects (views) from etcd. At the next start,
// the server must rebuild each object from its record, with the same UID and published status. One
// record was detached (unbound) from its object earlier, and must not become an object again.
func TestWipedViewsAreRebuilt(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		populate(t, e)
		e.create(t, newInfra("unbound", "x"))
		e.must(t, request{method: http.MethodPatch, path: infras + "/unbound", kind: mergePatch, body: `{"spec":{"record":null}}`})
		before := e.snapshot(t, "")
		e.restart(t, func() {
			r, err := etcd(t).Delete(t.Context(), e.prefix+"/views/", clientv3.WithPrefix())
			if err != nil || r.Deleted != int64(len(before)) {
				t.Fatalf("deleted %d views, want %d: %v", r.Deleted, len(before), err)
			}
		})
		uids := func(objects map[string]v1alpha1.Infra) map[string]types.UID {
			out := map[string]types.UID{}
			for name, i := range objects {
				if name != "unbound" {
					out[name] = i.UID
				}
			}
			return out
		}
		after := e.snapshot(t, "")
		if diff := cmp.Diff(uids(before), uids(after)); diff != "" {
			t.Errorf("uids before (-), after (+):\n%s", diff)
		}
		if _, back := after["unbound"]; back {
			t.Error("the unbound record reappeared")
		}
		for name, i := range after {
			if i.Spec.Description != before[name].Spec.Description || i.Status.Record.CID != before[name].Status.Record.CID {
				t.Errorf("%s: %+v, was %+v", name, i, before[name])
			}
		}
		if after["o1"].Status.Phase != v1alpha1.PhaseDeployed {
			t.Errorf("phase = %q, want Deployed", after["o1"].Status.Phase)
		}
		if err := e.compareWithRecords(t); err == nil {
			t.Error("the unbound record is served")
		}
	})
}
