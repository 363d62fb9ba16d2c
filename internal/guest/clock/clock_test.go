//go:build linux

package clock

import (
	"testing"
	"time"
)

func TestCorrection(t *testing.T) {
	t.Parallel()
	const hour = time.Hour
	// The "at" helper returns a reading of the clocks after the machine has run for the given time.
	// The arguments hardware and system specify how far ahead each clock is.
	at := func(running, hardware, system time.Duration, synchronized bool) *reading {
		now := time.Unix(1_800_000_000, 0).Add(running)
		return &reading{hardware: now.Add(hardware), system: now.Add(system), running: running, synchronized: synchronized}
	}
	start := at(0, 0, 0, false)
	for name, c := range map[string]struct {
		last, now *reading
		want      time.Duration
	}{
		"no event":                          {start, at(interval, time.Second, 0, false), 0},
		"pause":                             {start, at(interval, 2*time.Minute, 0, false), 2 * time.Minute},
		"pause before the agent starts":     {nil, at(0, hour, 0, false), hour},
		"the host's clock is set back":      {start, at(interval, -hour, 0, false), -hour},
		"NTP has corrected the pause":       {start, at(interval, hour, hour, true), 0},
		"NTP on a host with a wrong clock":  {nil, at(0, hour, 0, true), 0},
		"pause on a host with a late clock": {at(0, -9*hour, 0, true), at(interval, -8*hour, 0, true), 0},
		"pause on a host with a fast clock": {at(0, 9*hour, 0, true), at(interval, 10*hour, 0, true), hour},
		"the owner sets the system clock":   {start, at(interval, 0, -hour, false), 0},
		"the guest sets its hardware clock": {at(0, 0, hour, true), at(interval, hour, hour, true), 0},
	} {
		if got := correction(c.last, c.now); got != c.want {
			t.Errorf("%s: got a step of %s, want %s", name, got, c.want)
		}
	}
}
