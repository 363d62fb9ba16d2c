package registry

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/util/kstatus"
)

// markUnobserved sets the health conditions to show that no controller has observed the object's
// spec yet.
func (k Kind) markUnobserved(obj runtime.Object) {
	if k.Conditions != nil {
		kstatus.SetHealth(k.Conditions(obj), kstatus.Unobserved(), obj.(metav1.Object).GetGeneration(), time.Now())
	}
}

// specChanged resets the Stalled condition after a change of the spec, because the condition
// describes the previous spec. Clients cannot always detect the outdated condition themselves,
// because status.observedGeneration can be absent.
func (k Kind) specChanged(obj runtime.Object) {
	if k.ObserveSpec != nil && k.ObserveSpec(obj) {
		return
	}
	if k.Conditions != nil && meta.IsStatusConditionTrue(*k.Conditions(obj), kstatus.ConditionStalled) {
		k.markUnobserved(obj)
	}
}
