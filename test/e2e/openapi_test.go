//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	applymetav1 "k8s.io/client-go/applyconfigurations/meta/v1"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// schemaPrefix is the common prefix of the schema names in the main API group.
const schemaPrefix = "computer.socialweb.infra-apiserver.pkg.apis.socialweb."

// The cluster's OpenAPI v2 and v3 documents contain the same schemas that each replica serves.
// kube-apiserver logs no OpenAPI errors once the server is available (kcp-dev/kcp#3430).
func TestOpenAPIIsMerged(t *testing.T) {
	t.Parallel()
	cluster := newCaller(t, plane.Config())
	awaitMerged(t, cluster)
	v2 := schemas(t, cluster, "/openapi/v2")
	v3 := schemas(t, cluster, "/openapi/v3"+base)
	if len(v2) < 20 || len(v3) < 20 {
		t.Errorf("got %d schemas in v2 and %d in v3, want at least 20 in each", len(v2), len(v3))
	}
	for _, r := range plane.Replicas {
		own := newCaller(t, r.Direct(plane.Config()))
		for path, merged := range map[string]map[string]any{"/openapi/v2": v2, "/openapi/v3" + base: v3} {
			for name, want := range schemas(t, own, path) {
				if !reflect.DeepEqual(merged[name], want) {
					t.Errorf("%s of %s: %s differs", path, r.Name, name)
				}
			}
		}
	}
	for _, entry := range logProblems(plane.Log(t, "kube-apiserver"), "openapi") {
		// The OpenAPI v3 aggregator logs this message while the server is not available yet. The
		// message has no status code, so the check for 503 below would not match it.
		if strings.Contains(entry, "could not get list of group versions for APIService") {
			continue
		}
		// Ignore 503 responses, and timeouts of the requests that kube-apiserver sends to itself.
		// Those timeouts are unrelated to this server.
		if !strings.Contains(entry, "ResponseCode: 503, Body: service unavailable") && !strings.Contains(entry, plane.URL()+"/openapi") {
			t.Errorf("kube-apiserver logged an OpenAPI error: %s", entry)
		}
	}
}

// client-go must be able to parse the cluster's merged OpenAPI document. This must hold even if the
// cluster and this server define a shared type, such as Status, differently.
func TestUnstructuredExtractor(t *testing.T) {
	t.Parallel()
	cluster := newCaller(t, plane.Config())
	harness.Eventually(t, func(context.Context) error {
		merged := cluster.send(t, http.MethodGet, "/openapi/v2", "").body
		for _, path := range []string{base + "/infras", "/apis/hosting.socialweb.computer/v1alpha1/computeoffers"} {
			if !strings.Contains(merged, `"`+path+`"`) {
				return fmt.Errorf("/openapi/v2 lacks %s", path)
			}
		}
		return nil
	})
	extractor, err := applymetav1.NewUnstructuredExtractor(plane.Admin().Core.Discovery())
	require.NoError(t, err)

	k, name := plane.Kubectl(t), harness.Name(t)
	for field, manifest := range map[string]string{
		"data": `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":%q},"data":{"description":"applied"}}`,
		"spec": `{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":%q},"spec":{"description":"applied"}}`,
	} {
		manifest = fmt.Sprintf(manifest, name)
		applied := k.RunIn(t, manifest, "apply", "--server-side", "--field-manager=e2e", "--show-managed-fields", "-o", "json", "-f", "-")
		object := &unstructured.Unstructured{}
		require.NoError(t, object.UnmarshalJSON([]byte(applied)))
		extracted, err := extractor.Extract(object, "e2e")
		require.NoError(t, err)
		require.Equal(t, map[string]any{"description": "applied"}, extracted.Object[field])
		k.RunIn(t, manifest, "delete", "-f", "-")
	}
}

// awaitMerged waits until kube-apiserver has fetched this server's OpenAPI documents, which it does
// in the background.
func awaitMerged(t *testing.T, cluster caller) {
	t.Helper()
	harness.Eventually(t, func(context.Context) error {
		for path, want := range map[string]string{"/openapi/v2": schemaPrefix, "/openapi/v3": base[1:]} {
			if got := cluster.send(t, http.MethodGet, path, ""); got.code != http.StatusOK || !strings.Contains(got.body, want) {
				return fmt.Errorf("%s lacks %s: %d", path, want, got.code)
			}
		}
		return nil
	})
}

// renamedReference matches a reference to a shared type that has a suffix such as "_v2". The
// aggregator adds that suffix if the cluster and this server define the type differently.
var renamedReference = regexp.MustCompile(`("#/definitions/io\.k8s\.[\w.]+)_v\d+"`)

// schemas returns this API's schemas from an OpenAPI v2 or v3 document, by name.
func schemas(t *testing.T, c caller, path string) map[string]any {
	t.Helper()
	var doc struct {
		Definitions map[string]any
		Components  struct{ Schemas map[string]any }
	}
	got := c.send(t, http.MethodGet, path, "")
	if err := json.Unmarshal([]byte(renamedReference.ReplaceAllString(got.body, `$1"`)), &doc); err != nil {
		t.Fatalf("%s: %d %v", path, got.code, err)
	}
	out := map[string]any{}
	for _, all := range []map[string]any{doc.Definitions, doc.Components.Schemas} {
		for name, schema := range all {
			if strings.HasPrefix(name, schemaPrefix) {
				out[name] = schema
			}
		}
	}
	return out
}

// logProblems returns the log's warnings and errors that contain the given substring. The search
// ignores case, but the substring must be in lowercase.
func logProblems(log, of string) []string {
	var out []string
	entry := ""
	for _, line := range append(strings.Split(log, "\n"), "I") {
		if line != "" && strings.ContainsRune("IWEF", rune(line[0])) { // Any other line continues the previous entry.
			if entry != "" && entry[0] != 'I' && strings.Contains(strings.ToLower(entry), of) {
				out = append(out, entry)
			}
			entry = ""
		}
		entry += line + "\n"
	}
	return out
}

// kubectl explain describes every field of every kind
// (kubernetes-retired/service-catalog#1576).
func TestExplain(t *testing.T) {
	t.Parallel()
	k := plane.Kubectl(t)
	awaitMerged(t, newCaller(t, plane.Config()))
	for _, kind := range kinds {
		out := k.Run(t, "explain", kind.short, "--recursive")
		for _, want := range []string{"GROUP:      socialweb.computer", "KIND:       " + kind.name, "VERSION:    v1alpha1", "DESCRIPTION:", "spec\t<", "status\t<", kind.field, "conditions\t<[]Condition>"} {
			if !strings.Contains(out, want) {
				t.Errorf("explain %s --recursive lacks %q:\n%s", kind.short, want, out)
			}
		}
		if strings.Contains(out, "<empty>") {
			t.Errorf("explain %s --recursive has an empty description: %s", kind.short, out)
		}
		for _, field := range []string{".status", ".spec." + kind.field} {
			out := k.Run(t, "explain", kind.resource+field)
			if !strings.Contains(out, "DESCRIPTION") || strings.Contains(out, "<empty>") {
				t.Errorf("explain %s%s has no description: %s", kind.resource, field, out)
			}
		}
	}
	if err := k.Fails(t, "", "explain", "infra.spec.nope"); !strings.Contains(err, "nope") {
		t.Errorf("explain of an unknown field returned %s, want an error that names the field", err)
	}
}

// Every kind must appear with all of its names in aggregated discovery, in legacy discovery and in
// kubectl's output. The other API groups must still be listed.
func TestDiscoveryThroughTheAggregator(t *testing.T) {
	t.Parallel()
	k := plane.Kubectl(t)
	out := k.Run(t, "api-resources", "--api-group=socialweb.computer", "--no-headers", "-o", "wide")
	for _, kind := range kinds {
		want := fmt.Sprintf("%s %s socialweb.computer/v1alpha1 false %s create,delete,deletecollection,get,list,patch,update,watch socialweb", kind.resource, kind.short, kind.name)
		found := false
		for line := range strings.Lines(out) {
			found = found || strings.Join(strings.Fields(line), " ") == want
		}
		if !found {
			t.Errorf("api-resources lacks %q:\n%s", want, out)
		}
	}
	if all := k.Run(t, "api-resources", "-o", "name"); !strings.Contains(all, "deployments.apps") || !strings.Contains(all, "infras.socialweb.computer") {
		t.Errorf("api-resources = %s, want both Deployments and Infras", all)
	}
	if out := k.Run(t, "api-versions"); !strings.Contains(out, "socialweb.computer/v1alpha1\n") {
		t.Errorf("api-versions = %s, want socialweb.computer/v1alpha1", out)
	}
	c := newCaller(t, plane.Config())
	for _, accept := range []string{"application/json", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"} {
		got := c.send(t, http.MethodGet, "/apis", "", "Accept: "+accept)
		if got.code != http.StatusOK || !strings.Contains(got.body, `"socialweb.computer"`) || strings.Contains(got.body, `"Stale"`) {
			t.Errorf("%s: got %d %.300s, want current discovery for this group", accept, got.code, got.body)
		}
	}
	if got := c.send(t, http.MethodGet, "/apis/socialweb.computer", ""); got.code != http.StatusOK || !strings.Contains(got.body, `"preferredVersion":{"groupVersion":"socialweb.computer/v1alpha1"`) {
		t.Errorf("group discovery = %d %s, want the preferred version v1alpha1", got.code, got.body)
	}
}
