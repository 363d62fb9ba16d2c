//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// likeGroup is the API group of the test's CustomResourceDefinitions. They have the same schemas as
// this API's kinds.
const likeGroup = "like.socialweb.test"

// Each kind must behave like a custom resource with the same schema. The test sends the same
// requests for the real kind and for the custom resource. The status codes and the resulting
// objects must match, except for fields that the server adds.
func TestAsACustomResource(t *testing.T) {
	t.Parallel()
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			t.Parallel()
			createLike(t, k)
			name := harness.Name(t)
			ours := resource{t, newCaller(t, plane.Config()), k, "socialweb.computer", name}
			like := resource{t, ours.caller, k, likeGroup, name}
			for _, o := range operations(k) {
				got, want := ours.do(o), like.do(o)
				if got.code != want.code {
					t.Errorf("%s: got %d %s, but a custom resource returns %d %s", o.name, got.code, got.body, want.code, want.body)
				}
				is, was := ours.seen(), like.seen()
				if spec, ok := is["spec"].(map[string]any); ok { // Ignore the defaults and the record binding.
					maps.DeleteFunc(spec, func(field string, _ any) bool { return was["spec"].(map[string]any)[field] == nil })
				}
				if !reflect.DeepEqual(is, was) {
					t.Errorf("after %s: the object is %v, but the custom resource is %v", o.name, is, was)
				}
			}
		})
	}
}

// operation is a request on an object. In its body, %[1]s is replaced with the API group and %[2]s
// with the object's resourceVersion.
type operation struct{ name, method, query, kind, body string }

func operations(k kind) []operation {
	const own = `"labels":{"by":"me"},"finalizers":["example.com/keep"]`
	manifest := func(more string) string {
		m := k.manifest("NAME", append([]string{own}, strings.Fields(more)...)...)
		return strings.Replace(m, "socialweb.computer/", "%[1]s/", 1)
	}
	change := fmt.Sprintf(`,"spec":{%q:%s}`, k.field, k.other)
	if k.name == "ComputeContract" {
		change = "" // spec.release cannot be reverted.
	}
	return []operation{
		{"create", "POST", "", plainJSON, manifest("")},
		{"create again", "POST", "", plainJSON, manifest("")},
		{"apply", "PATCH", "?fieldManager=a", applyPatch, manifest("")},
		{"apply by another", "PATCH", "?fieldManager=b", applyPatch, manifest("")},
		{"patch", "PATCH", "?fieldManager=c", mergePatch, `{"metadata":{"labels":{"by":"you","more":"yes"}}` + change + `}`},
		{"conflicting apply", "PATCH", "?fieldManager=a", applyPatch, manifest("")},
		{"replace by the manifest", "PUT", "", plainJSON, manifest(`"resourceVersion":"%[2]s"`)},
		{"stale replace", "PUT", "", plainJSON, manifest(`"resourceVersion":"1"`)},
		{"patch after a test", "PATCH", "", "application/json-patch+json", `[{"op":"test","path":"/metadata/labels/by","value":"you"},{"op":"remove","path":"/spec"}]`},
		{"status through the main resource", "PATCH", "", mergePatch, `{"status":{"conditions":[{"type":"E2E","status":"True","reason":"R","message":"","lastTransitionTime":"2026-01-01T00:00:00Z"}]}}`},
		{"dry run of the deletion", "DELETE", "?dryRun=All", plainJSON, ""},
		{"delete", "DELETE", "", plainJSON, ""},
		{"delete again", "DELETE", "", plainJSON, ""},
		{"remove the finalizer", "PATCH", "", mergePatch, `{"metadata":{"finalizers":null}}`},
		{"delete a missing object", "DELETE", "", plainJSON, ""},
	}
}

// resource is one object, either in this API's group or in likeGroup.
type resource struct {
	t *testing.T
	caller
	kind
	group, object string
}

func (r resource) do(o operation) reply {
	r.t.Helper()
	path := "/apis/" + r.group + "/v1alpha1/" + r.resource
	if o.method != "POST" {
		path += "/" + r.object
	}
	for { // Retry if the server writes the status between the read and the update.
		version, _, _ := unstructured.NestedString(r.get(), "metadata", "resourceVersion")
		body := strings.NewReplacer("%[1]s", r.group, "%[2]s", version, `"NAME"`, `"`+r.object+`"`).Replace(o.body)
		got := r.send(r.t, o.method, path+o.query, body, "Content-Type: "+o.kind)
		if got.code != 409 || !strings.Contains(o.body, "%[2]s") {
			return got
		}
	}
}

func (r resource) get() map[string]any {
	r.t.Helper()
	got := r.send(r.t, "GET", "/apis/"+r.group+"/v1alpha1/"+r.resource+"/"+r.object, "")
	var o map[string]any
	if err := json.Unmarshal([]byte(got.body), &o); err != nil {
		r.t.Fatal(err)
	}
	if got.code != 200 {
		return nil
	}
	return o
}

// seen returns the object's user-controlled fields, or nil if the object does not exist.
func (r resource) seen() map[string]any {
	r.t.Helper()
	u := unstructured.Unstructured{Object: r.get()}
	if u.Object == nil {
		return nil
	}
	out := map[string]any{"spec": u.Object["spec"], "labels": u.GetLabels(), "deleting": u.GetDeletionTimestamp() != nil}
	for _, f := range u.GetFinalizers() {
		if !strings.Contains(f, "socialweb.computer/") {
			out[f] = true
		}
	}
	conditions, _, _ := unstructured.NestedSlice(u.Object, "status", "conditions")
	for _, c := range conditions {
		if c.(map[string]any)["type"] == "E2E" {
			out["condition"] = true
		}
	}
	return out
}

// createLike creates a CustomResourceDefinition in likeGroup. It copies the kcp schema of the given
// kind.
func createLike(t *testing.T, k kind) {
	t.Helper()
	text, err := os.ReadFile("../../artifacts/kcp/apiresourceschemas/" + k.resource + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	var exported struct {
		Spec struct {
			Names    map[string]any
			Versions []struct{ Schema map[string]any }
		}
	}
	if err := yaml.Unmarshal(text, &exported); err != nil {
		t.Fatal(err)
	}
	delete(exported.Spec.Names, "shortNames") // The real kinds already use these names.
	delete(exported.Spec.Names, "categories")
	crds := plane.Admin().Dynamic.Resource(schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"})
	name := k.resource + "." + likeGroup
	if _, err := crds.Create(t.Context(), &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": map[string]any{"name": name},
		"spec": map[string]any{"group": likeGroup, "scope": "Cluster", "names": exported.Spec.Names, "versions": []any{map[string]any{
			"name": "v1alpha1", "served": true, "storage": true, "subresources": map[string]any{"status": map[string]any{}},
			"schema": map[string]any{"openAPIV3Schema": exported.Spec.Versions[0].Schema},
		}}},
	}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := crds.Delete(context.WithoutCancel(t.Context()), name, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
	served := plane.Admin().Dynamic.Resource(schema.GroupVersionResource{Group: likeGroup, Version: "v1alpha1", Resource: k.resource})
	harness.Eventually(t, func(ctx context.Context) error {
		_, err := served.List(ctx, metav1.ListOptions{})
		return err
	})
}
