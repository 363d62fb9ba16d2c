package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// resources maps each kind to its API path.
var resources = map[string]string{
	"Infra": infras, "EphemeralInfra": groupPath + "/ephemeralinfras", "AtprotoRepo": groupPath + "/atprotorepos",
	"InfraCollection": groupPath + "/infracollections", "EphemeralInfraCollection": groupPath + "/ephemeralinfracollections",
	"ComputeContract": groupPath + "/computecontracts",
}

// Each change to the spec increments the generation by one. This includes external edits and
// changes to the spec's private fields. Changing the labels or the status does not increment the
// generation. If a PUT changes nothing, it creates no commit, event or resourceVersion.
func TestGenerationCountsSpecChanges(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		made := e.create(t, newInfra("a", "x"))
		generation := made.Generation
		step := func(what string, by int64, sub, body string) {
			t.Helper()
			e.must(t, request{method: http.MethodPatch, path: infras + "/a" + sub, kind: mergePatch, body: body})
			if generation += by; e.infra(t, "a").Generation != generation {
				t.Errorf("%s: generation %d, want %d", what, e.infra(t, "a").Generation, generation)
			}
		}
		step("label", 0, "", `{"metadata":{"labels":{"l":"x"}}}`)
		step("annotation", 0, "", `{"metadata":{"annotations":{"l":"x"}}}`)
		step("status", 0, "/status", `{"status":{"phase":"Staged"}}`)
		step("declaration", 1, "", `{"spec":{"description":"y"}}`)
		step("secrets", 1, "", `{"spec":{"secrets":[{"contract":"web","secretRef":{"name":"s"}}]}}`)
		step("binding", 1, "", `{"spec":{"record":{"deletionPolicy":"Retain"}}}`)
		step("the same again", 0, "", `{"spec":{"description":"y"}}`)

		waitFor(t, "publishing", func() error { return contains(a.raw(t, "a"), `"phase":"staged"`) }) // The published status includes the contracts.
		value, _ := a.get(t, "a")
		value["foreign"] = "field"
		a.put(t, "a", value)
		if got := e.infra(t, "a").Generation; got != generation {
			t.Errorf("a foreign field moved the generation to %d", got)
		}
		value["description"] = "z"
		a.put(t, "a", value)
		if generation++; e.infra(t, "a").Generation != generation {
			t.Errorf("edit made elsewhere: generation %d, want %d", e.infra(t, "a").Generation, generation)
		}

		e.awaitSync(t)
		now, rev := e.infra(t, "a"), a.rev(t)
		w := e.watch(t, infras+"?watch=1&resourceVersion="+now.ResourceVersion)
		after, err := e.client.Infras().Update(t.Context(), now, metav1.UpdateOptions{})
		if err != nil || after.ResourceVersion != now.ResourceVersion || a.rev(t) != rev {
			t.Errorf("unchanged PUT: error %v, resourceVersion %s (want %s), rev %s (want %s)", err, after.ResourceVersion, now.ResourceVersion, a.rev(t), rev)
		}
		e.create(t, newInfra("next", "x"))
		if ev, _ := w.next(waitTimeout); ev.infra(t).Name != "next" {
			t.Errorf("an unchanged PUT caused an event: %s", ev.Object)
		}
	})
}

// A write to the main resource ignores changes to the status, and a write to the status subresource
// ignores all other changes. Neither write can change status.record.
func TestSpecAndStatusAreWrittenSeparately(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	obj := newInfra("a", "x")
	obj.Status.Phase = v1alpha1.PhaseDeployed
	made := e.create(t, obj)
	if made.Status.Phase != "" {
		t.Errorf("a creation set the phase %q", made.Status.Phase)
	}
	e.awaitSync(t)
	made = e.infra(t, "a")
	made.Status.Phase = v1alpha1.PhaseDeployed
	made.Labels = map[string]string{"main": "yes"}
	got, err := e.client.Infras().Update(t.Context(), made, metav1.UpdateOptions{})
	if err != nil || got.Status.Phase != "" || got.Labels["main"] != "yes" {
		t.Errorf("PUT: %+v, %v, want the label and no phase", got, err)
	}
	e.awaitSync(t)
	got = e.infra(t, "a")
	record := *got.Status.Record
	got.Status.Phase = v1alpha1.PhaseDeployed
	got.Status.Record = &v1alpha1.RecordStatus{URI: "at://did:web:x.example/" + infraCollection + "/x", CID: "forged"}
	got.Spec.Description, got.Labels, got.Finalizers = "y", map[string]string{"status": "yes"}, []string{"example.com/f"}
	got, err = e.client.Infras().UpdateStatus(t.Context(), got, metav1.UpdateOptions{})
	if err != nil || got.Status.Phase != v1alpha1.PhaseDeployed || got.Spec.Description != "x" || got.Labels["status"] != "" ||
		len(got.Finalizers) > 0 || got.Status.Record.URI != record.URI || got.Status.Record.CID != record.CID {
		t.Errorf("PUT of the status: %+v, %v, want only the phase to change", got, err)
	}
	if a := e.do(t, request{method: http.MethodPatch, path: infras + "/none/status?fieldManager=m", kind: applyPatch,
		body: `{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":"none"},"status":{"phase":"Staged"}}`}); a.status != http.StatusNotFound {
		t.Errorf("status apply to a missing object: got %d %s, want 404", a.status, a.body)
	}
}

// Fields that other clients have added to a record count toward the record's size. If the PDS
// rejects the record as too large, the write gets 413 and changes nothing.
func TestOversizedRecord(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	value := infraRecord("x")
	value["theirs"] = strings.Repeat("t", 900_000)
	e.account.put(t, "heavy", value)
	if got := e.infra(t, "heavy"); got.Spec.Description != "x" {
		t.Errorf("got %+v, want description x", got)
	}
	e.must(t, request{method: http.MethodPatch, path: infras + "/heavy", kind: mergePatch, body: `{"spec":{"description":"y"}}`})
	var contracts []any
	for i := range 12 {
		contracts = append(contracts, record{"name": fmt.Sprintf("c%d", i), "userData": strings.Repeat("u", 16000)})
	}
	if a := e.do(t, request{method: http.MethodPatch, path: infras + "/heavy", kind: mergePatch, body: record{"spec": record{"private": false, "contracts": contracts}}}); a.status != http.StatusRequestEntityTooLarge {
		t.Errorf("1.1 MB in the record: got %d %.300s, want 413", a.status, a.body)
	}
	now, _ := e.account.get(t, "heavy")
	if now["theirs"] != value["theirs"] || now["description"] != "y" {
		t.Error("the rejected write changed the record")
	}
	e.must(t, request{method: http.MethodPatch, path: infras + "/heavy", kind: mergePatch, body: `{"metadata":{"labels":{"l":"x"}}}`})
}
