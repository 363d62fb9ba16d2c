package main

import (
	"testing"
	"time"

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

func TestDurationFlagsAcceptUsualSpellings(t *testing.T) {
	flags := newRoot(t.Context()).Flags()
	if err := flags.Set("leader-elect-lease-duration", "1 min"); err != nil {
		t.Fatal(err)
	}
	if got, err := flags.GetDuration("leader-elect-lease-duration"); err != nil || got != time.Minute {
		t.Errorf("lease duration = %s, %v; want 1m", got, err)
	}
}
