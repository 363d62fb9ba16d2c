package framework

import (
	"testing"

	"k8s.io/client-go/tools/events"
)

func TestRecorderFor(t *testing.T) {
	t.Parallel()
	r := events.NewFakeRecorder(1)
	if RecorderFor(DefaultWorkspace, r) != r || RecorderFor("2hfmzjr2n6xk1pwf", r) != nil {
		t.Error("want the recorder for the default workspace, and nil for a tenant's workspace")
	}
}
