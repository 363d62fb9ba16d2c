package framework

import "k8s.io/client-go/tools/events"

// RecorderFor returns r for the default workspace and nil for the others. Events go to the host
// cluster, where tenants cannot read them.
func RecorderFor(workspace string, r events.EventRecorder) events.EventRecorder {
	if workspace != DefaultWorkspace {
		return nil
	}
	return r
}
