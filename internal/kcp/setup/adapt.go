package setup

import (
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// identityHash is the field of an APIExport's virtual storage that kcp v0.32 requires and v0.33 rejects.
const identityHash = "identityHash"

// adapt changes the manifests, which are written for kcp v0.32, to match what the server supports.
// It returns the objects to apply. It detects features instead of comparing versions, because
// development builds of kcp have no version.
func (w *workspace) adapt(ctx context.Context, objects []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
	if err := w.nameKinds(objects); err != nil {
		return nil, err
	}
	export, cached := ofKind(objects, "APIExport"), ofKind(objects, kindCached, kindClusterCached)
	// If kcp rejects the identityHash field, Init does not need to create a ClusterCachedResource.
	// The kcp version that removed the field also creates that object automatically for each
	// APIExport.
	automatic := w.rejectsIdentityHash(ctx, export)
	if automatic {
		if err := removeIdentityHash(export); err != nil {
			return nil, err
		}
	}
	existing, err := w.findCached(ctx, cached)
	if err != nil {
		return nil, err
	}
	if existing == nil && !automatic || existing != nil && existing.Name == cached.GetName() {
		return objects, nil
	}
	return slices.DeleteFunc(slices.Clone(objects), func(obj *unstructured.Unstructured) bool { return obj == cached }), nil
}

// rejectsIdentityHash reports whether a dry run of the export fails because kcp does not support
// the identityHash field. It matches the error text, because server-side apply has no specific
// status code for an unknown field. It ignores other errors, which a later dry run reports.
func (w *workspace) rejectsIdentityHash(ctx context.Context, export *unstructured.Unstructured) bool {
	_, err := w.apply(ctx, export, true, true)
	if err == nil {
		return false
	}
	message := err.Error()
	return strings.Contains(message, identityHash) &&
		(strings.Contains(message, "field not declared in schema") || strings.Contains(message, "unknown field"))
}

func removeIdentityHash(export *unstructured.Unstructured) error {
	exported, _, err := unstructured.NestedSlice(export.Object, "spec", "resources")
	if err != nil {
		return err
	}
	for _, item := range exported {
		if resource, ok := item.(map[string]any); ok {
			unstructured.RemoveNestedField(resource, "storage", "virtual", identityHash)
		}
	}
	return unstructured.SetNestedSlice(export.Object, exported, "spec", "resources")
}

// ofKind returns the first manifest that has one of the given kinds. The embedded manifests must
// include such a manifest.
func ofKind(objects []*unstructured.Unstructured, kinds ...string) *unstructured.Unstructured {
	return objects[slices.IndexFunc(objects, func(obj *unstructured.Unstructured) bool { return slices.Contains(kinds, obj.GetKind()) })]
}
