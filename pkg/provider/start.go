package provider

import (
	"encoding/json"
	"time"
)

// Steady is the minimum duration of a healthy run. If a guest crashes sooner, it is restarted with
// a growing delay. After a longer run, there is no delay.
const Steady = time.Minute

// minBackoff and maxBackoff limit the delay before a crashed guest is restarted.
const (
	minBackoff = time.Second
	maxBackoff = 5 * time.Minute
)

// NotBefore returns the earliest time at which a guest may be restarted, or the zero time if there
// is no delay. The argument named "short" is the number of consecutive runs that were shorter than
// [Steady].
func NotBefore(started time.Time, short int) time.Time {
	if short == 0 {
		return time.Time{}
	}
	return started.Add(min(minBackoff<<min(short-1, 20), maxBackoff))
}

// StopReason returns the reason to report for a guest that is down. The argument is the number of
// consecutive runs that were shorter than [Steady].
func StopReason(short int) string {
	if short > 1 {
		return CodeStopsAtOnce
	}
	return "Stopped"
}

// MetaData returns the meta-data file of a guest's NoCloud seed. boot is the ledger's current boot
// counter.
func MetaData(g *PlannedGuest, sshAuthorizedKeys []string, boot int64) ([]byte, error) {
	data := map[string]any{"instance-id": g.Name, "local-hostname": g.Name, "public-keys": append([]string{}, sshAuthorizedKeys...)}
	if boot > 0 { // A changed seed restarts the guest, so existing seeds must keep their bytes.
		data["infra-boot"] = boot
	}
	return json.Marshal(data)
}
