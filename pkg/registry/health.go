package registry

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/util/health"
)

// markUnobserved sets the conditions that indicate that no controller has observed the object's
// spec.
func (k Kind) markUnobserved(obj runtime.Object) {
	if k.Conditions != nil {
		health.Set(k.Conditions(obj), health.Unobserved(), obj.(metav1.Object).GetGeneration(), time.Now())
	}
}

// specChanged withdraws a Stalled condition, which describes the previous spec. An outdated
// status.observedGeneration would hide the condition too, but that field can be absent.
func (k Kind) specChanged(obj runtime.Object) {
	if k.ObserveSpec != nil && k.ObserveSpec(obj) {
		return
	}
	if k.Conditions != nil && meta.IsStatusConditionTrue(*k.Conditions(obj), health.ConditionStalled) {
		k.markUnobserved(obj)
	}
}
