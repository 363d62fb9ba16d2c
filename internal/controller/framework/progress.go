package framework

import (
	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// OnlyProgressChanged reports whether status.data.progress is the only difference between two
// versions of a ComputeContract. A transfer changes that field every second, and no controller acts
// on it.
func OnlyProgressChanged(was, is *v1alpha1.ComputeContract) bool {
	if was.Status.Data == nil || is.Status.Data == nil || equality.Semantic.DeepEqual(was.Status.Data.Progress, is.Status.Data.Progress) {
		return false
	}
	other, data := *was, *was.Status.Data
	data.Progress = is.Status.Data.Progress
	other.ResourceVersion, other.ManagedFields, other.Status.Data = is.ResourceVersion, is.ManagedFields, &data
	return equality.Semantic.DeepEqual(&other, is)
}
