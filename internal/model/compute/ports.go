package compute

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// MessageResumed explains why a service may be down in a guest that has continued after its programs were ended.
const MessageResumed = "its programs were ended for a backup, and its user data does not run again"

// ExpectedPorts returns the ports on which a guest should listen: its own from before its programs were ended, or else those
// of the guest that it has replaced.
func ExpectedPorts(c *v1alpha1.ComputeContract) []int32 {
	switch {
	case PortsDismissed(c):
		return nil
	case Data(c).ResumedAt != nil:
		return slices.Clone(Data(c).ListeningPorts)
	}
	return model.ParsePorts(c.Annotations[v1alpha1.AnnotationExpectedPorts])
}

// PortsDismissal returns the value of AnnotationDismissedLosses that dismisses a guest's missing ports, or "" if none is missing.
func PortsDismissal(c *v1alpha1.ComputeContract) string {
	if missing := Condition(c, v1alpha1.ConditionPortsReturned, metav1.ConditionFalse); missing != nil {
		return fmt.Sprint("ports-", missing.LastTransitionTime.Unix())
	}
	return ""
}

// PortsDismissed reports whether the user has dismissed the ports that are missing at present.
func PortsDismissed(c *v1alpha1.ComputeContract) bool {
	return PortsDismissal(c) != "" && c.Annotations[v1alpha1.AnnotationDismissedLosses] == PortsDismissal(c)
}
