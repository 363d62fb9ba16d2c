package main

import (
	"testing"

	"k8s.io/component-base/logs"
	"k8s.io/klog/v2"
)

// The command must enable contextual logging, so that each log line names the object being
// reconciled.
func TestContextualLoggingIsEnabled(t *testing.T) {
	logs.InitLogs()
	newRoot(t.Context()).PersistentPreRun(nil, nil)
	log := klog.Background().WithValues("object", "a")
	if got := klog.FromContext(klog.NewContext(t.Context(), log)); got != log {
		t.Error("the context's logger isn't used")
	}
}
