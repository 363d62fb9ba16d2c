package kubectlinfra

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// note adds a note for each condition that requires attention.
func (f *forest) note(title string, conditions []metav1.Condition) {
	for _, c := range client.Problems(conditions) {
		text := fmt.Sprintf("%s: %s=%s, %s", title, c.Type, c.Status, c.Reason)
		if c.Message != "" {
			text += ": " + c.Message
		}
		f.notes = append(f.notes, text)
	}
}

// readiness returns the value of the READY column. It is empty if there is no Ready condition.
func readiness(conditions []metav1.Condition) string {
	if c := meta.FindStatusCondition(conditions, v1alpha1.ConditionReady); c != nil {
		return string(c.Status)
	}
	return ""
}
