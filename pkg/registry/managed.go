package registry

import (
	"slices"
	"strings"

	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// keepManagedFields restores the old object's managed fields if an update changes nothing but their
// timestamps. Applying the same values again is therefore a no-op. The generic handlers have a
// similar check, but that check fails if the new timestamps reorder the managers.
func keepManagedFields(obj, old runtime.Object) {
	m, o := mustMeta(obj), mustMeta(old)
	if !apiequality.Semantic.DeepEqual(withoutTimes(m.GetManagedFields()), withoutTimes(o.GetManagedFields())) {
		return
	}
	obj, old = obj.DeepCopyObject(), old.DeepCopyObject()
	for _, c := range []metav1.Object{mustMeta(obj), mustMeta(old)} {
		c.SetManagedFields(nil)
		c.SetResourceVersion("")
	}
	if apiequality.Semantic.DeepEqual(obj, old) {
		m.SetManagedFields(o.GetManagedFields())
	}
}

// withoutTimes returns a copy of the managed fields without timestamps. The order of the copy does
// not depend on the timestamps.
func withoutTimes(fields []metav1.ManagedFieldsEntry) []metav1.ManagedFieldsEntry {
	out := slices.Clone(fields)
	for i := range out {
		out[i].Time = nil
	}
	slices.SortFunc(out, func(a, b metav1.ManagedFieldsEntry) int {
		if c := strings.Compare(a.Manager, b.Manager); c != 0 {
			return c
		}
		if c := strings.Compare(string(a.Operation), string(b.Operation)); c != 0 {
			return c
		}
		return strings.Compare(a.Subresource+"/"+a.APIVersion, b.Subresource+"/"+b.APIVersion)
	})
	return out
}
