package framework

import (
	"testing"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestOnlyProgressChanged(t *testing.T) {
	was := &v1alpha1.ComputeContract{Status: v1alpha1.ComputeContractStatus{Data: &v1alpha1.GuestDataStatus{}}}
	is := was.DeepCopy()
	is.ResourceVersion, is.Status.Data.Progress = "2", &v1alpha1.DataProgress{Bytes: 1}
	if !OnlyProgressChanged(was, is) {
		t.Error("got false for a report of progress, want true")
	}
	if is.Status.Data.Finished = true; OnlyProgressChanged(was, is) {
		t.Error("got true although finished has changed too, want false")
	}
}
