package computeoffer

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// standaloneManager is the field manager with which infra-apiserver standalone writes its offer.
const standaloneManager = "standalone"

// overwrittenEdit warns about an edit that the next start of a standalone service reverts.
func overwrittenEdit(obj, old runtime.Object) []string {
	if old == nil || !slices.ContainsFunc(offer(old).ManagedFields, func(e metav1.ManagedFieldsEntry) bool { return e.Manager == standaloneManager }) {
		return nil
	}
	spec := offer(obj).Spec
	spec.Drain = offer(old).Spec.Drain // The service keeps a drain.
	if equality.Semantic.DeepEqual(spec, offer(old).Spec) {
		return nil
	}
	return []string{"the standalone service overwrites this change when it starts: to keep it, also change the offer section of its configuration file"}
}
