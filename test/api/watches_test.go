package api

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func number(t *testing.T, rv string) uint64 {
	t.Helper()
	n, err := strconv.ParseUint(rv, 10, 64)
	if err != nil || n == 0 {
		t.Fatalf("resourceVersion = %q, want a positive integer", rv)
	}
	return n
}

// The command "kubectl wait" uses a watch that selects one object by name. Such a watch delivers
// the current object, its changes and its deletion. It delivers no other object.
func TestWaitingForOneObject(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for _, name := range []string{"a", "b"} {
		e.create(t, newInfra(name, "x"))
	}
	w := e.watch(t, infras+"?watch=1&fieldSelector=metadata.name%3Da")
	first, _ := w.next(waitTimeout)
	if first.Type != "ADDED" || first.infra(t).Name != "a" {
		t.Fatalf("first event %s %s, want ADDED for a", first.Type, first.Object)
	}
	e.setPhase(t, "b", v1alpha1.PhaseDeployed)
	e.must(t, request{method: http.MethodPatch, path: infras + "/a/status", kind: mergePatch,
		body: `{"status":{"conditions":[{"type":"Ready","status":"True","reason":"R","message":"","lastTransitionTime":"2026-01-01T00:00:00Z"}]}}`})
	w.until(t, "a", func(i *v1alpha1.Infra) bool { return condition(i, "Ready").Status == "True" })
	if err := e.client.Infras().Delete(t.Context(), "b", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	e.account.remove(t, "a")
	for {
		ev, more := w.next(waitTimeout)
		if !more {
			t.Fatal("the watch ended before the DELETED event")
		}
		if i := ev.infra(t); i.Name != "a" {
			t.Errorf("unexpected event %s for %s", ev.Type, i.Name)
		}
		if ev.Type == "DELETED" {
			break
		}
	}
	if out := e.kubectl(t, "wait", "infra/a", "--for=delete", "--timeout=5m"); out != "" {
		t.Logf("kubectl wait: %s", out)
	}
}

// A watch delivers external edits in order and with increasing resourceVersions, even if no client
// sends a GET or LIST.
func TestWatchOfForeignEdits(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		w := e.watch(t, infras+"?watch=1&resourceVersion="+e.rv(t))
		const edits = 20
		for i := range edits {
			a.put(t, "a", infraRecord(fmt.Sprint(i)))
		}
		last, seen := uint64(0), -1
		for seen < edits-1 {
			ev, more := w.next(waitTimeout)
			if !more {
				t.Fatalf("the watch ended after edit %d", seen)
			}
			i := ev.infra(t)
			rv, n := number(t, i.ResourceVersion), 0
			if _, err := fmt.Sscan(i.Spec.Description, &n); err != nil || n < seen || rv <= last {
				t.Errorf("out of order: edit %q at resourceVersion %d follows edit %d at %d", i.Spec.Description, rv, seen, last)
			}
			last, seen = rv, n
		}
	})
}
