package registry

import (
	"context"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// prepareMetaForCreate begins the generation, adds the finalizers and names the
// workspace on the object. What a client says about the workspace doesn't count:
// an object saved in one workspace can be created in another.
func prepareMetaForCreate(ctx context.Context, obj runtime.Object, finalizers []string) {
	m := mustMeta(obj)
	m.SetGeneration(1)
	for _, f := range finalizers {
		if !slices.Contains(m.GetFinalizers(), f) {
			m.SetFinalizers(append(slices.Clone(m.GetFinalizers()), f))
		}
	}
	if ws, ok := workspaces.From(ctx); ok {
		setCluster(m, ws)
	}
}

// IsManifest tells whether an update is a file as its author wrote it, as `kubectl replace`
// sends it: without the uid that whatever was read from the server has. What the server
// and its controllers have filled in since, its author doesn't know, and can't have meant to
// remove.
func IsManifest(obj runtime.Object) bool { return mustMeta(obj).GetUID() == "" }

// ours is in each finalizer, owner, label and annotation that the server and its controllers
// set.
const ours = "socialweb.computer/"

// keepOurs gives an object the metadata of old that is ours and that it doesn't mention.
func keepOurs(m, old metav1.Object) {
	for _, f := range old.GetFinalizers() {
		if strings.Contains(f, ours) && !slices.Contains(m.GetFinalizers(), f) {
			m.SetFinalizers(append(slices.Clone(m.GetFinalizers()), f))
		}
	}
	for _, o := range old.GetOwnerReferences() {
		if strings.Contains(o.APIVersion, ours) && !slices.ContainsFunc(m.GetOwnerReferences(), func(is metav1.OwnerReference) bool { return is.UID == o.UID }) {
			m.SetOwnerReferences(append(slices.Clone(m.GetOwnerReferences()), o))
		}
	}
	m.SetLabels(withOurs(m.GetLabels(), old.GetLabels()))
	m.SetAnnotations(withOurs(m.GetAnnotations(), old.GetAnnotations()))
}

func withOurs(is, old map[string]string) map[string]string {
	out := maps.Clone(is)
	for k, v := range old {
		if _, has := is[k]; !has && strings.Contains(k, ours) {
			if out == nil {
				out = map[string]string{}
			}
			out[k] = v
		}
	}
	return out
}

// prepareMetaForUpdate puts back what a manifest doesn't have, and the workspace where a
// client dropped it, and counts the generation up where the spec changed.
func prepareMetaForUpdate(obj, old runtime.Object, specChanged bool) {
	m, o := mustMeta(obj), mustMeta(old)
	if IsManifest(obj) {
		keepOurs(m, o)
	}
	ws, had := o.GetAnnotations()[workspaces.Annotation]
	if _, has := m.GetAnnotations()[workspaces.Annotation]; had && !has {
		setCluster(m, ws)
	}
	if specChanged {
		m.SetGeneration(o.GetGeneration() + 1)
	}
}

// validateMetaUpdate refuses to move an object to another workspace.
func validateMetaUpdate(obj, old runtime.Object) field.ErrorList {
	now := mustMeta(obj).GetAnnotations()[workspaces.Annotation]
	before := mustMeta(old).GetAnnotations()[workspaces.Annotation]
	if now == before {
		return nil
	}
	at := field.NewPath("metadata", "annotations").Key(workspaces.Annotation)
	return field.ErrorList{field.Invalid(at, now, "is immutable")}
}

func setCluster(m metav1.Object, ws string) {
	// A copy: the map may be shared with the object that the caller compares to.
	annotations := make(map[string]string, len(m.GetAnnotations())+1)
	for k, v := range m.GetAnnotations() {
		annotations[k] = v
	}
	annotations[workspaces.Annotation] = ws
	m.SetAnnotations(annotations)
}

// mustMeta is for objects of our own kinds, all of which have metadata.
func mustMeta(obj runtime.Object) metav1.Object {
	m, err := meta.Accessor(obj)
	if err != nil {
		panic(err)
	}
	return m
}

// keepMeta gives obj the metadata of old, but for what a status write may carry:
// the resourceVersion that it depends on, and the managed fields, which tell who
// wrote the status.
func keepMeta(obj, old runtime.Object) {
	m, o := mustMeta(obj), mustMeta(old.DeepCopyObject())
	m.SetGenerateName(o.GetGenerateName())
	m.SetUID(o.GetUID())
	m.SetGeneration(o.GetGeneration())
	m.SetCreationTimestamp(o.GetCreationTimestamp())
	m.SetDeletionTimestamp(o.GetDeletionTimestamp())
	m.SetDeletionGracePeriodSeconds(o.GetDeletionGracePeriodSeconds())
	m.SetLabels(o.GetLabels())
	m.SetAnnotations(o.GetAnnotations())
	m.SetOwnerReferences(o.GetOwnerReferences())
	m.SetFinalizers(o.GetFinalizers())
}
