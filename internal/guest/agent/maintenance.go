//go:build linux

package agent

import (
	"context"
	"os"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// maintenanceInterval is how often the agent checks whether the guest has left maintenance, while
// user data is waiting to run.
const maintenanceInterval = time.Second

// Maintenance returns the guest's current maintenance mode, or "" if it runs normally.
func Maintenance() guest.Maintenance {
	for _, mode := range guest.MaintenanceModes {
		if _, err := os.Stat(mode.Marker()); err == nil {
			return mode
		}
	}
	return ""
}

// awaitNormalMode waits until the guest is not in maintenance. It returns false if ctx is canceled
// first. User data must not run during maintenance, because it could write to directories whose
// file systems are not mounted, start services or power the guest off.
func awaitNormalMode(ctx context.Context) bool {
	for Maintenance() != "" {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(maintenanceInterval):
		}
	}
	return true
}
