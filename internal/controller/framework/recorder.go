package framework

import "k8s.io/client-go/tools/events"

// RecorderFor returns the given recorder for the default workspace, and nil for other workspaces.
// Events are stored in the host cluster, and the users of other workspaces cannot read them there.
func RecorderFor(workspace string, r events.EventRecorder) events.EventRecorder {
	if workspace != DefaultWorkspace {
		return nil
	}
	return r
}
