package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const strategicPatch = "application/strategic-merge-patch+json"

// plainKind contains the test inputs for a kind that has no record and is stored only in etcd.
type plainKind struct {
	kind, finalizer string
	spec, again     string // a spec, and a valid change to it
	frozen, field   string // an invalid merge patch, and the field that its error names
	status          string // fields of a status
}

var plainKinds = []plainKind{
	{
		"ComputeContract", v1alpha1.FinalizerRelease,
		`{"image":"one","policyArgs":["a"]}`, `{"image":"one","policyArgs":["a"],"release":true}`,
		`{"spec":{"image":"two"}}`, "spec.image", `"phase":"Requesting"`,
	},
	{
		"InfraCollection", v1alpha1.FinalizerChildren,
		`{"repoRef":{"name":"none"}}`, `{"repoRef":{"name":"none"},"maxItems":7}`,
		`{"spec":{"repoRef":{"name":"other"}}}`, "spec.repoRef.name", `"items":3`,
	},
	{
		"EphemeralInfraCollection", v1alpha1.FinalizerChildren,
		`{"repoRef":{"name":"none"}}`, `{"repoRef":{"name":"none"},"execution":"ObserveOnly"}`,
		`{"spec":{"maxItems":10001}}`, "spec.maxItems", `"items":3`,
	},
}

func (k plainKind) path() string { return resources[k.kind] }

// manifest returns a JSON manifest with the given metadata fields and top-level fields.
func (k plainKind) manifest(metadata, parts string) string {
	return fmt.Sprintf(`{"apiVersion":"socialweb.computer/v1alpha1","kind":%q,"metadata":{%s},%s}`, k.kind, metadata, parts)
}

// plainObject contains the parts of an object that the tests check.
type plainObject struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec, Status      record
}

// conditions returns the status of each condition, by type.
func (o plainObject) conditions() record {
	out := record{}
	list, _ := o.Status["conditions"].([]any)
	for _, c := range list {
		out[c.(record)["type"].(string)] = c.(record)["status"]
	}
	return out
}

// The kinds without records support the standard Kubernetes features: generated names, dry runs,
// selectors, strict validation, field ownership, the status subresource and finalizers.
func TestPlainKinds(t *testing.T) {
	t.Parallel()
	s := newServer(t, "")
	for _, k := range plainKinds {
		t.Run(k.kind, func(t *testing.T) {
			k.checkCreation(t, s)
			k.checkApply(t, s)
			k.checkStatus(t, s)
			k.checkDeletion(t, s)
		})
	}
}

func (k plainKind) checkCreation(t *testing.T, s *server) {
	t.Helper()
	body := k.manifest(`"generateName":"n-","labels":{"set":"names"}`, `"spec":`+k.spec)
	dry := decode[plainObject](t, s.must(t, request{method: http.MethodPost, path: k.path() + "?dryRun=All", body: body}).body)
	one := decode[plainObject](t, s.must(t, request{method: http.MethodPost, path: k.path(), body: body}).body)
	two := decode[plainObject](t, s.must(t, request{method: http.MethodPost, path: k.path(), body: body}).body)
	for _, o := range []plainObject{dry, one, two} {
		if !strings.HasPrefix(o.Name, "n-") || o.UID == "" || o.Generation != 1 || o.Annotations["kcp.io/cluster"] != "default" || fmt.Sprint(o.Finalizers) != "["+k.finalizer+"]" {
			t.Errorf("metadata = %+v, want a generated name, a UID, generation 1, the workspace and the finalizer", o.ObjectMeta)
		}
	}
	for query, want := range map[string]int{
		"labelSelector=set%3Dnames": 2, "labelSelector=set%3Dnames&fieldSelector=metadata.name%3D" + one.Name: 1,
		"labelSelector=set%3Dnames&fieldSelector=metadata.name!%3D" + two.Name: 1, "fieldSelector=metadata.name%3D" + dry.Name: 0,
	} {
		if got := decode[list](t, s.must(t, request{path: k.path() + "?" + query}).body); len(got.Items) != want {
			t.Errorf("%s: %d items, want %d", query, len(got.Items), want)
		}
	}
	if a := s.do(t, request{path: k.path() + "?fieldSelector=status.phase%3Dx"}); a.status != http.StatusBadRequest || contains(a.failure.Message, "status.phase") != nil {
		t.Errorf("unsupported selector: got %d %s, want 400 naming the field", a.status, a.body)
	}
	strict := s.do(t, request{method: http.MethodPost, path: k.path() + "?fieldValidation=Strict", body: k.manifest(`"name":"strict"`, `"spec":{"nope":1}`)})
	if strict.status != http.StatusBadRequest || contains(strict.failure.Message, `"spec.nope"`) != nil {
		t.Errorf("unknown field: got %d %s, want 400 naming the field", strict.status, strict.body)
	}
}

func (k plainKind) checkApply(t *testing.T, s *server) {
	t.Helper()
	apply := func(manager, query, spec string) response {
		return s.do(t, request{method: http.MethodPatch, kind: applyPatch, path: k.path() + "/a?fieldManager=" + manager + query, body: k.manifest(`"name":"a"`, `"spec":`+spec)})
	}
	if a := apply("m", "&dryRun=All", k.spec); a.status != http.StatusCreated {
		t.Fatalf("apply, dry run: got %d %s, want 201", a.status, a.body)
	}
	if a := apply("m", "", k.spec); a.status != http.StatusCreated {
		t.Fatalf("apply: got %d %s, want 201", a.status, a.body)
	}
	if a := apply("m", "&dryRun=All", k.again); a.status != http.StatusOK || decode[plainObject](t, a.body).Generation != 2 {
		t.Errorf("dry run of a change: got %d %s, want 200 with generation 2", a.status, a.body)
	}
	if a := apply("m", "", k.spec); decode[plainObject](t, a.body).Generation != 1 {
		t.Errorf("unchanged apply: got %d %s, want generation 1", a.status, a.body)
	}
	if a := apply("m", "", k.again); a.status != http.StatusOK || decode[plainObject](t, a.body).Generation != 2 {
		t.Errorf("apply of a change: got %d %s, want 200 with generation 2", a.status, a.body)
	}
	other := s.do(t, request{method: http.MethodPatch, path: k.path() + "/a", kind: mergePatch, body: k.frozen})
	if other.status != http.StatusUnprocessableEntity || contains(other.failure.Message, k.field) != nil {
		t.Errorf("%s: got %d %s, want 422 naming the field", k.frozen, other.status, other.body)
	}
	conflict := apply("n", "", strings.Replace(strings.Replace(k.spec, "one", "two", 1), "none", "other", 1))
	if conflict.status != http.StatusConflict || contains(conflict.failure.Message, `"m"`) != nil {
		t.Errorf("apply of another manager's field: got %d %s, want a conflict with m", conflict.status, conflict.body)
	}
}

func (k plainKind) checkStatus(t *testing.T, s *server) {
	t.Helper()
	path := k.path() + "/a/status"
	patch := func(kind, query, body string) plainObject {
		t.Helper()
		return decode[plainObject](t, s.must(t, request{method: http.MethodPatch, kind: kind, path: path + query, body: body}).body)
	}
	condition := func(kind, status string) string {
		return fmt.Sprintf(`{"type":%q,"status":%q,"reason":"Test","message":"","lastTransitionTime":"2026-11-30T03:00:00Z"}`, kind, status)
	}
	o := patch(applyPatch, "?fieldManager=controller&force=true&dryRun=All", k.manifest(`"name":"a"`, `"status":{`+k.status+`}`))
	if len(o.Status) < 1 {
		t.Errorf("status after a dry run = %v, want the applied fields", o.Status)
	}
	o = patch(applyPatch, "?fieldManager=controller&force=true", k.manifest(`"name":"a"`, `"status":{`+k.status+`,"conditions":[`+condition("One", "False")+`]}`))
	if o.Generation != 2 || o.conditions()["One"] != "False" {
		t.Errorf("after a status apply: generation %d, status %v; want 2 and One=False", o.Generation, o.Status)
	}
	// Conditions are merged by type, and each is owned by the manager that writes it.
	o = patch(applyPatch, "?fieldManager=other", k.manifest(`"name":"a"`, `"status":{"conditions":[`+condition("Two", "True")+`]}`))
	if c := o.conditions(); c["One"] != "False" || c["Two"] != "True" {
		t.Errorf("status after another manager's apply = %v, want both conditions", o.Status)
	}
	o = patch(strategicPatch, "", `{"spec":{"nope":1},"metadata":{"labels":{"by":"status"}},"status":{"observedGeneration":2,"conditions":[`+condition("One", "True")+`]}}`)
	if c := o.conditions(); c["One"] != "True" || c["Two"] != "True" || o.Status["observedGeneration"] != 2.0 || o.Labels["by"] != "" || o.Generation != 2 {
		t.Errorf("after a strategic merge patch: got %+v, want only the status to change", o)
	}
	main := decode[plainObject](t, s.must(t, request{method: http.MethodPatch, kind: mergePatch, path: k.path() + "/a", body: `{"status":{"observedGeneration":9}}`}).body)
	if main.Status["observedGeneration"] != 2.0 {
		t.Errorf("the main resource wrote the status: %v", main.Status)
	}
	if a := s.do(t, request{method: http.MethodPatch, kind: applyPatch, path: k.path() + "/nothing/status?fieldManager=m", body: k.manifest(`"name":"nothing"`, `"status":{`+k.status+`}`)}); a.status != http.StatusNotFound {
		t.Errorf("status apply to a missing object: got %d %s, want 404", a.status, a.body)
	}
	if a := s.do(t, request{method: http.MethodPatch, kind: mergePatch, path: path, body: `{"status":{"observedGeneration":-1}}`}); a.status != http.StatusUnprocessableEntity || contains(a.failure.Message, "status.observedGeneration") != nil {
		t.Errorf("invalid status: got %d %s, want 422 naming the field", a.status, a.body)
	}
}

// checkDeletion checks that a deleted object is terminating until its finalizer is removed.
func (k plainKind) checkDeletion(t *testing.T, s *server) {
	t.Helper()
	at := k.path() + "/b"
	s.must(t, request{method: http.MethodPost, path: k.path(), body: k.manifest(`"name":"b"`, `"spec":`+k.spec)})
	s.must(t, request{method: http.MethodDelete, path: at + "?dryRun=All"})
	deleted := decode[plainObject](t, s.must(t, request{method: http.MethodDelete, path: at}).body)
	if deleted.DeletionTimestamp == nil || fmt.Sprint(deleted.Finalizers) != "["+k.finalizer+"]" {
		t.Errorf("metadata after the deletion = %+v, want a deletionTimestamp and the finalizer", deleted.ObjectMeta)
	}
	// Ignore the result of this patch. If the object is a collection, the server may already have
	// removed the finalizer.
	s.do(t, request{method: http.MethodPatch, kind: mergePatch, path: at, body: `{"metadata":{"finalizers":null}}`})
	waitFor(t, "deletion of "+at, func() error {
		if a := s.do(t, request{path: at}); a.status != http.StatusNotFound {
			return fmt.Errorf("got %d %s, want 404", a.status, a.body)
		}
		return nil
	})
}

// If two controllers claim a ComputeContract, only one succeeds. The phase only moves forward, the
// server sets the timestamps, and a final phase cannot change.
func TestContractPhases(t *testing.T) {
	t.Parallel()
	s := newServer(t, "")
	contracts := s.client.ComputeContracts()
	made, err := contracts.Create(t.Context(), &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: "a"}, Status: v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeHeld}}, metav1.CreateOptions{})
	if err != nil || made.Status.Phase != v1alpha1.ComputePending {
		t.Fatalf("phase of a new contract = %q, %v, want Pending", made.Status.Phase, err)
	}
	claim := made.DeepCopy()
	claim.Status.Phase = v1alpha1.ComputeRequesting
	first, err := contracts.UpdateStatus(t.Context(), claim, metav1.UpdateOptions{})
	if err != nil || first.Status.RequestedAt == nil {
		t.Fatalf("the first claim: %+v, %v, want requestedAt", first, err)
	}
	if a := s.do(t, request{method: http.MethodPut, path: resources["ComputeContract"] + "/a/status", body: claim}); a.status != http.StatusConflict {
		t.Errorf("the second claim: got %d %s, want 409", a.status, a.body)
	}
	move := func(body string) response {
		return s.do(t, request{method: http.MethodPatch, kind: mergePatch, path: resources["ComputeContract"] + "/a/status", body: `{"status":` + body + `}`})
	}
	for _, c := range []struct {
		body string
		want []string // parts of the error message, or nil if the write is valid
	}{
		{`{"phase":"Pending"}`, []string{"status.phase", `"Pending"`, "Requesting"}},
		{`{"phase":"Deployed"}`, []string{"status.phase", `"Deployed"`, `"Held"`}},
		{`{"phase":"Held","winner":"bob.example.com"}`, []string{"status.winner", "bob.example.com", "did:plc:"}},
		{`{"phase":"Held","receipt":{"uri":"https://x"}}`, []string{"status.receipt.uri", "https://x", "at://"}},
		{`{"phase":"Held","winner":"did:web:bob.example.com","receipt":{"uri":"at://did:web:bob.example.com/com.example.receipt/1"}}`, nil},
		{`{"requestedAt":"2026-01-01T00:00:00Z"}`, []string{"status.requestedAt", "2026-01-01", "omit it"}},
		{`{"phase":"Released","message":"over"}`, nil},
		{`{"phase":"Failed"}`, []string{"status.phase", `"Failed"`, "Released", "create another"}},
		{`{"winner":null}`, []string{"status.winner", "did:web:bob.example.com", "create another"}},
		{`{"message":"still over"}`, nil},
	} {
		a := move(c.body)
		if c.want == nil && a.status != http.StatusOK || c.want != nil && (a.status != http.StatusUnprocessableEntity || contains(a.failure.Message, c.want...) != nil) {
			t.Errorf("%s: got %d %s, want an error containing %q (200 if empty)", c.body, a.status, a.body, c.want)
		}
	}
	last, err := contracts.Get(t.Context(), "a", metav1.GetOptions{})
	if err != nil || last.Status.FinishedAt == nil || last.Status.HeldAt == nil || !last.Status.RequestedAt.Equal(first.Status.RequestedAt) || last.Status.Message != "still over" {
		t.Errorf("final status = %+v, %v, want all timestamps and the last message", last.Status, err)
	}
}
