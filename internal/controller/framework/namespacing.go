package framework

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// namespacingCodecs stores each decoded object's workspace in the object's namespace field.
// Informers identify objects by namespace and name, but the kinds are cluster-scoped. Without this
// field, objects with the same name in two workspaces would collide.
type namespacingCodecs struct{ runtime.NegotiatedSerializer }

// DecoderToVersion implements runtime.NegotiatedSerializer.
func (c namespacingCodecs) DecoderToVersion(d runtime.Decoder, gv runtime.GroupVersioner) runtime.Decoder {
	return namespacingDecoder{c.NegotiatedSerializer.DecoderToVersion(d, gv)}
}

type namespacingDecoder struct{ runtime.Decoder }

// Decode implements runtime.Decoder.
func (d namespacingDecoder) Decode(data []byte, defaults *schema.GroupVersionKind, into runtime.Object) (runtime.Object, *schema.GroupVersionKind, error) {
	obj, gvk, err := d.Decoder.Decode(data, defaults, into)
	if err != nil {
		return obj, gvk, err
	}
	if meta.IsListType(obj) {
		return obj, gvk, meta.EachListItem(obj, setNamespace)
	}
	return obj, gvk, setNamespace(obj)
}

// setNamespace sets an object's namespace to its workspace. It ignores objects without metadata, such as a Status.
func setNamespace(obj runtime.Object) error {
	if m, ok := obj.(metav1.Object); ok {
		m.SetNamespace(WorkspaceOf(m))
	}
	return nil
}

// WithoutNamespace returns the metadata of a cached object in the form that the server expects.
func WithoutNamespace(m metav1.ObjectMeta) metav1.ObjectMeta {
	m.Namespace = ""
	return m
}
