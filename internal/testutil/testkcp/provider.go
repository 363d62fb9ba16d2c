package testkcp

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apimachinery/pkg/version"
)

// Version selects the behavior of the provider workspace.
type Version int

const (
	// V032 requires storage.virtual.identityHash in an APIExport, and serves CachedResource.
	V032 Version = iota
	// Renamed is a development build of kcp between v0.32 and v0.33. It is like V032, but serves
	// ClusterCachedResource.
	Renamed
	// V033 rejects identityHash, and creates a ClusterCachedResource for the object that an APIExport references.
	V033
)

const (
	providerPath           = "/clusters/root:provider"
	apiExports             = "apiexports"
	cachedResources        = "cachedresources"
	clusterCachedResources = "clustercachedresources"
)

// Upgrade switches to another kcp version and keeps the stored objects. If CachedResource objects
// exist, the fake keeps serving that kind, but no longer reconciles the objects.
func (k *KCP) Upgrade(to Version) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.version = to
	if to != V032 {
		for _, obj := range k.objects[cachedResources] {
			delete(obj.Object, "status")
		}
	}
	if to == V033 {
		for _, export := range k.objects[apiExports] {
			for _, storage := range virtualStorage(export) {
				delete(storage, "identityHash")
			}
		}
	}
}

// Objects returns copies of a resource's objects in the provider workspace, sorted by name.
func (k *KCP) Objects(resource string) []*unstructured.Unstructured {
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []*unstructured.Unstructured
	for _, name := range sorted(k.objects[resource]) {
		out = append(out, k.objects[resource][name].DeepCopy())
	}
	return out
}

// serveProvider serves discovery, get, list and server-side apply. An apply replaces the whole object.
func (k *KCP) serveProvider(w http.ResponseWriter, r *http.Request, path string) {
	k.replicateReferences()
	switch path {
	case "/version":
		write(w, http.StatusOK, version.Info{GitVersion: "v1.36.0+kcp-" + map[Version]string{V032: "v0.32.3", Renamed: "v0.0.0", V033: "v0.33.0"}[k.version]})
	case "/apis/apis.kcp.io/v1alpha1":
		discover(w, "apiresourceschemas")
	case "/apis/apis.kcp.io/v1alpha2":
		discover(w, apiExports)
	case "/apis/cache.kcp.io/v1alpha1":
		discover(w, slices.DeleteFunc([]string{cachedResources, clusterCachedResources}, func(name string) bool { return !k.serves(name) })...)
	default:
		k.serveObjects(w, r, path)
	}
}

func (k *KCP) serves(resource string) bool {
	switch resource {
	case cachedResources:
		return k.version == V032 || len(k.objects[resource]) > 0
	case clusterCachedResources:
		return k.version != V032
	}
	return true
}

func discover(w http.ResponseWriter, resources ...string) {
	list := &metav1.APIResourceList{}
	for _, name := range resources {
		list.APIResources = append(list.APIResources, metav1.APIResource{Name: name})
	}
	answer(w, list)
}

func (k *KCP) serveObjects(w http.ResponseWriter, r *http.Request, path string) {
	parts := strings.SplitN(strings.Replace(path, "/api/v1/namespaces/default/", "/apis//v1/", 1), "/", 5)
	resource, name, _ := strings.Cut(parts[len(parts)-1], "/")
	switch stored := k.objects[resource]; {
	case !k.serves(resource):
		http.NotFound(w, r)
	case r.Method == http.MethodPatch:
		k.apply(w, r, resource)
	case name == "":
		items := []any{}
		for _, key := range sorted(stored) {
			items = append(items, stored[key])
		}
		write(w, http.StatusOK, map[string]any{"apiVersion": "v1", "kind": "List", "items": items})
	case stored[name] == nil:
		Refuse(w, apierrors.NewNotFound(schema.GroupResource{Resource: resource}, name))
	default:
		answer(w, stored[name])
	}
}

func (k *KCP) apply(w http.ResponseWriter, r *http.Request, resource string) {
	obj := &unstructured.Unstructured{}
	if err := json.NewDecoder(r.Body).Decode(obj); err != nil {
		Refuse(w, apierrors.NewBadRequest(err.Error()))
		return
	}
	if err := k.admit(resource, obj); err != nil {
		Refuse(w, err)
		return
	}
	if !r.URL.Query().Has("dryRun") {
		k.store(resource, obj)
	}
	answer(w, obj)
}

// admit validates an object. Server-side apply rejects unknown fields with status 500.
func (k *KCP) admit(resource string, obj *unstructured.Unstructured) *apierrors.StatusError {
	for i, storage := range virtualStorage(obj) {
		path := field.NewPath("spec", "resources").Index(i).Child("storage", "virtual", "identityHash")
		switch _, set := storage["identityHash"]; {
		case set && k.version == V033:
			return apierrors.NewInternalError(fmt.Errorf("failed to create typed patch object: .%s: field not declared in schema", path))
		case !set && k.version != V033:
			return apierrors.NewInvalid(obj.GroupVersionKind().GroupKind(), obj.GetName(), field.ErrorList{field.Required(path, "")})
		}
	}
	if resource != cachedResources && resource != clusterCachedResources || k.objects[resource][obj.GetName()] != nil {
		return nil
	}
	replicated := func(o *unstructured.Unstructured) string {
		name, _, _ := unstructured.NestedString(o.Object, "spec", "resource")
		return name
	}
	for other := range maps.Values(k.objects[resource]) {
		if replicated(other) == replicated(obj) {
			return apierrors.NewForbidden(schema.GroupResource{Resource: resource}, obj.GetName(), errors.New("the workspace already replicates this resource"))
		}
	}
	return nil
}

// store saves an object with the status that kcp's controllers would give it.
func (k *KCP) store(resource string, obj *unstructured.Unstructured) {
	if resource == apiExports || resource == clusterCachedResources || resource == cachedResources && k.version == V032 {
		var conditions []any
		for _, name := range []string{"IdentityValid", "ResourceValid", "ReplicationStarted"} {
			conditions = append(conditions, map[string]any{"type": name, "status": "True"})
		}
		obj.Object["status"] = map[string]any{"phase": "Ready", "conditions": conditions}
	}
	if k.objects[resource] == nil {
		k.objects[resource] = map[string]*unstructured.Unstructured{}
	}
	k.objects[resource][obj.GetName()] = obj
}

// replicateReferences creates a ClusterCachedResource for the objects that the APIExports
// reference. It skips a ClusterCachedResource that admission rejects.
func (k *KCP) replicateReferences() {
	if k.version != V033 {
		return
	}
	for _, name := range sorted(k.objects[apiExports]) {
		for _, storage := range virtualStorage(k.objects[apiExports][name]) {
			reference, _, _ := unstructured.NestedStringMap(storage, "reference")
			resource := strings.ToLower(reference["kind"]) + "s"
			cached := &unstructured.Unstructured{Object: map[string]any{
				"apiVersion": "cache.kcp.io/v1alpha1", "kind": "ClusterCachedResource",
				"metadata": map[string]any{"name": "apiexport-" + resource + "-" + name},
				"spec":     map[string]any{"group": reference["apiGroup"], "version": "v1alpha1", "resource": resource, "names": []any{reference["name"]}},
			}}
			if k.admit(clusterCachedResources, cached) == nil {
				k.store(clusterCachedResources, cached)
			}
		}
	}
}

// virtualStorage returns the storage.virtual fields of an APIExport without copying them.
func virtualStorage(export *unstructured.Unstructured) []map[string]any {
	value, _, _ := unstructured.NestedFieldNoCopy(export.Object, "spec", "resources")
	resources, _ := value.([]any)
	var out []map[string]any
	for _, item := range resources {
		resource, _ := item.(map[string]any)
		value, _, _ := unstructured.NestedFieldNoCopy(resource, "storage", "virtual")
		if storage, ok := value.(map[string]any); ok {
			out = append(out, storage)
		}
	}
	return out
}
