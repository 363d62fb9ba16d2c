package guestdata

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// legacyMissingFrom derives status.data.missingFrom from a condition with the reason BackupNotFound.
func legacyMissingFrom(cc *v1alpha1.ComputeContract, notFound *metav1.Condition) string {
	if strings.Contains(notFound.Message, cc.Spec.Data.From) {
		return cc.Spec.Data.From
	}
	return ""
}
