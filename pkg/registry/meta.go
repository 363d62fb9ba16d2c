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

// prepareMetaForCreate sets the generation to 1, adds the finalizers and sets the workspace
// annotation. It overwrites the client's value of that annotation, so that an object exported from
// one workspace can be created in another.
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

// IsManifest reports whether an update contains a handwritten manifest, as an update from `kubectl
// replace` can. A manifest has no UID, unlike an object that was read from the server. The server
// and the controllers add fields that a manifest's author does not know about. If a manifest omits
// those fields, that is not a request to remove them.
func IsManifest(obj runtime.Object) bool { return mustMeta(obj).GetUID() == "" }

// systemDomain appears in every finalizer, owner reference, label and annotation that the server
// and its controllers set.
const systemDomain = "socialweb.computer/"

// keepSystemMeta restores the system's finalizers, owner references, labels and annotations. It
// copies each one that is missing in m from the old metadata. An item belongs to the system if its
// name, key or API version contains systemDomain.
func keepSystemMeta(m, old metav1.Object) {
	for _, f := range old.GetFinalizers() {
		if strings.Contains(f, systemDomain) && !slices.Contains(m.GetFinalizers(), f) {
			m.SetFinalizers(append(slices.Clone(m.GetFinalizers()), f))
		}
	}
	for _, o := range old.GetOwnerReferences() {
		if strings.Contains(o.APIVersion, systemDomain) && !slices.ContainsFunc(m.GetOwnerReferences(), func(is metav1.OwnerReference) bool { return is.UID == o.UID }) {
			m.SetOwnerReferences(append(slices.Clone(m.GetOwnerReferences()), o))
		}
	}
	m.SetLabels(withSystemKeys(m.GetLabels(), old.GetLabels()))
	m.SetAnnotations(withSystemKeys(m.GetAnnotations(), old.GetAnnotations()))
}

func withSystemKeys(is, old map[string]string) map[string]string {
	out := maps.Clone(is)
	for k, v := range old {
		if _, has := is[k]; !has && strings.Contains(k, systemDomain) {
			if out == nil {
				out = map[string]string{}
			}
			out[k] = v
		}
	}
	return out
}

// prepareMetaForUpdate restores the system metadata that a manifest omits. It also restores the
// workspace annotation if the client removed it, and increments the generation if the spec changed.
func prepareMetaForUpdate(obj, old runtime.Object, specChanged bool) {
	m, o := mustMeta(obj), mustMeta(old)
	if IsManifest(obj) {
		keepSystemMeta(m, o)
	}
	ws, had := o.GetAnnotations()[workspaces.Annotation]
	if _, has := m.GetAnnotations()[workspaces.Annotation]; had && !has {
		setCluster(m, ws)
	}
	if specChanged {
		m.SetGeneration(o.GetGeneration() + 1)
	}
}

// MaxEntries limits each list and map in the metadata and the spec. No field of a spec allows more.
const MaxEntries = 1024

// validateMetaUpdate refuses to move an object to another workspace. It also refuses a patch that makes
// the metadata too large for a request.
func validateMetaUpdate(obj, old runtime.Object) (errs field.ErrorList) {
	m, o, path := mustMeta(obj), mustMeta(old), field.NewPath("metadata")
	limit := func(name string, now, before int) {
		if now > max(MaxEntries, before) {
			errs = append(errs, field.TooMany(path.Child(name), now, MaxEntries))
		}
	}
	limit("labels", len(m.GetLabels()), len(o.GetLabels()))
	limit("annotations", len(m.GetAnnotations()), len(o.GetAnnotations()))
	if now := m.GetAnnotations()[workspaces.Annotation]; now != o.GetAnnotations()[workspaces.Annotation] {
		errs = append(errs, field.Invalid(path.Child("annotations").Key(workspaces.Annotation), now, "is immutable"))
	}
	return errs
}

func setCluster(m metav1.Object, ws string) {
	// Copy the map, because it may be shared with the old object.
	annotations := make(map[string]string, len(m.GetAnnotations())+1)
	for k, v := range m.GetAnnotations() {
		annotations[k] = v
	}
	annotations[workspaces.Annotation] = ws
	m.SetAnnotations(annotations)
}

// mustMeta returns an object's metadata. It panics if there is none, which is impossible for this
// project's kinds.
func mustMeta(obj runtime.Object) metav1.Object {
	m, err := meta.Accessor(obj)
	if err != nil {
		panic(err)
	}
	return m
}

// keepMeta copies the metadata of old to obj for a status update. It does not copy the
// resourceVersion, because that is the update's precondition. It does not copy the managed fields
// either, because they must show who wrote the status.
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
