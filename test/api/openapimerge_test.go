package api

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	applymetav1 "k8s.io/client-go/applyconfigurations/meta/v1"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
	"k8s.io/kube-openapi/pkg/aggregator"
	"k8s.io/kube-openapi/pkg/handler"
	"k8s.io/kube-openapi/pkg/validation/spec"
)

const kindsExtension = "x-kubernetes-group-version-kind"

// sharedKinds are the kinds that every API server publishes.
var sharedKinds = []string{"Status", "DeleteOptions", "WatchEvent", "APIGroup", "APIResourceList"}

// wantMergeable checks that client-go can use a merged OpenAPI v2 document. It merges the server's
// document into a simulated cluster's document, as kube-apiserver does. The two documents define
// every shared Kubernetes type differently, which causes conflicts.
func wantMergeable(t *testing.T, document []byte) {
	t.Helper()
	ourGroups := []string{"/apis/socialweb.computer/v1alpha1", "/apis/hosting.socialweb.computer/v1alpha1"}
	merged := otherServer(t, document, "", " This sentence is from another version.")
	for _, prefix := range ourGroups {
		ours := &spec.Swagger{}
		require.NoError(t, json.Unmarshal(document, ours))
		ours = aggregator.FilterSpecByPathsWithoutSideEffects(ours, []string{prefix})
		require.NotEmpty(t, ours.Paths.Paths, prefix)
		require.NoError(t, aggregator.MergeSpecsIgnorePathConflictRenamingDefinitionsAndParameters(merged, ours))
	}
	require.Contains(t, merged.Definitions, "io.k8s.apimachinery.pkg.apis.meta.v1.Status_v2", "the merge must have a conflict")
	// Add a third server that defines the shared types exactly as the server under test does. The
	// first merge has renamed those definitions because of the conflicts. This merge adds the third
	// server's kinds to the renamed definitions.
	require.NoError(t, aggregator.MergeSpecsIgnorePathConflictRenamingDefinitionsAndParameters(merged, otherServer(t, document, "metrics.example", "")))

	mux := http.NewServeMux()
	handler.NewOpenAPIService(merged).RegisterOpenAPIVersionedService("/openapi/v2", mux)
	cluster := httptest.NewServer(mux)
	defer cluster.Close()
	extractor, err := applymetav1.NewUnstructuredExtractor(discovery.NewDiscoveryClientForConfigOrDie(&rest.Config{Host: cluster.URL}))
	require.NoError(t, err)
	for kind, version := range map[string]string{"Infra": "socialweb.computer/v1alpha1", "ComputeOffer": "hosting.socialweb.computer/v1alpha1"} {
		object := &unstructured.Unstructured{Object: record{"apiVersion": version, "kind": kind, "metadata": record{
			"name": "a", "labels": record{"mine": "1", "theirs": "2"},
			"managedFields": []any{record{
				"manager": "m", "operation": "Apply", "fieldsType": "FieldsV1",
				"fieldsV1": record{"f:metadata": record{"f:labels": record{"f:mine": record{}}}},
			}},
		}}}
		extracted, err := extractor.Extract(object, "m")
		require.NoError(t, err, kind)
		require.Equal(t, map[string]string{"mine": "1"}, extracted.GetLabels(), kind)
	}
}

// otherServer returns the OpenAPI document of a simulated server. It copies only the Kubernetes
// types from the given document, and appends the suffix to each type's description. The result
// lists each kind in sharedKinds under the given API group.
func otherServer(t *testing.T, document []byte, group, suffix string) *spec.Swagger {
	t.Helper()
	s := &spec.Swagger{}
	require.NoError(t, json.Unmarshal(document, s))
	s.Paths.Paths = map[string]spec.PathItem{"/apis/" + group + "/v1/": {}}
	for name, definition := range s.Definitions {
		if !strings.HasPrefix(name, "io.k8s.") {
			delete(s.Definitions, name)
			continue
		}
		definition.Description += suffix
		if kind := name[strings.LastIndex(name, ".")+1:]; slices.Contains(sharedKinds, kind) {
			definition.AddExtension(kindsExtension, []any{map[string]any{"group": group, "version": "v1", "kind": kind}})
		}
		s.Definitions[name] = definition
	}
	return s
}
