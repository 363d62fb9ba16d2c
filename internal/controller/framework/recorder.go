package framework

import "k8s.io/client-go/tools/events"

// RecorderFor returns the given recorder for the default workspace, and nil for other workspaces.
// Events would be useless to the users of other workspaces, because Events are stored in the host
// cluster, which those users cannot read.
func RecorderFor(workspace string, r events.EventRecorder) events.EventRecorder {
	if workspace != DefaultWorkspace {
		return nil
	}
	return r
}
