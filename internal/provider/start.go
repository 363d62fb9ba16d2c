package provider

import (
	"encoding/json"
	"time"
)

// Steady is how long a guest has to run so that it is started again at once.
const Steady = time.Minute

// firstRest and lastRest bound how long one rests that doesn't run so long.
const (
	firstRest = time.Second
	lastRest  = 5 * time.Minute
)

// NotBefore is when a guest may be started again whose last starts, so many in a row, didn't
// last. Zero: at once.
func NotBefore(started time.Time, short int) time.Time {
	if short == 0 {
		return time.Time{}
	}
	return started.Add(min(firstRest<<min(short-1, 20), lastRest))
}

// StopReason of a guest that is down, and whose last starts, so many in a row, didn't last.
func StopReason(short int) string {
	if short > 1 {
		return CodeStopsAtOnce
	}
	return "Stopped"
}

// MetaData returns the meta-data file of a guest's NoCloud seed. boot is the ledger's current boot.
func MetaData(g *PlannedGuest, sshAuthorizedKeys []string, boot int64) ([]byte, error) {
	data := map[string]any{"instance-id": g.Name, "local-hostname": g.Name, "public-keys": append([]string{}, sshAuthorizedKeys...)}
	if boot > 0 { // A changed seed restarts the guest, so existing seeds must keep their bytes.
		data["infra-boot"] = boot
	}
	return json.Marshal(data)
}
