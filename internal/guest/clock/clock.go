//go:build linux

// Package clock corrects the system clock of a virtual machine that has lost time.
//
// The system clock stops while the machine is paused or its host sleeps, but the emulated hardware
// clock keeps following the host's clock. When the hardware clock jumps, the package adds the size
// of the jump to the system clock. This preserves any offset between the two clocks that NTP or the
// guest's owner has chosen.
package clock

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"
)

const (
	// interval is how often the clocks are compared.
	interval = 5 * time.Second
	// tolerance is the smallest jump that is corrected. The hardware clock counts whole seconds, so
	// each reading has an error. The tolerance exceeds the combined error of two readings.
	tolerance = 3 * time.Second
	// maxReadTime limits how long reading the clocks may take. A slower reading is discarded.
	maxReadTime = 500 * time.Millisecond
)

// reading contains the values of all clocks at one moment.
type reading struct {
	hardware, system time.Time
	// running is how long the machine has been running, measured from an arbitrary point.
	running time.Duration
	// synchronized is true if an NTP client controls the system clock.
	synchronized bool
}

// correction returns the duration to add to the system clock. Its arguments are the previous
// reading, which may be nil, and the current reading.
func correction(last, now *reading) time.Duration {
	behind := now.hardware.Sub(now.system)
	lost := behind // the system clock was set from the hardware clock at boot
	if last != nil {
		lost = now.hardware.Sub(last.hardware) - (now.running - last.running)
	} else if now.synchronized {
		return 0
	}
	// Ignore a small jump, and a jump whose correction would not bring the two clocks closer
	// together. In the second case, either NTP has already corrected the system clock, or the guest
	// has set its hardware clock.
	if lost.Abs() < tolerance || (behind-lost).Abs() >= behind.Abs() {
		return 0
	}
	return lost
}

// Keep corrects the system clock until ctx ends. It does nothing in a machine without a hardware clock.
func Keep(ctx context.Context) {
	log, start := klog.FromContext(ctx), time.Now()
	var last *reading
	for {
		if now, err := read(start); err == nil {
			if step := correction(last, now); step != 0 && !hardwareUsesLocalTime() {
				to := unix.NsecToTimeval(time.Now().Add(step).UnixNano())
				if err := unix.Settimeofday(&to); err != nil {
					log.Error(err, "Failed to correct the clock", "step", step)
				} else {
					log.Info("Corrected the clock after a pause or a change of the host's clock", "step", step)
				}
			}
			last = now
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
		}
	}
}

func read(start time.Time) (*reading, error) {
	before := time.Now()
	text, err := os.ReadFile("/sys/class/rtc/rtc0/since_epoch")
	if err != nil {
		return nil, err
	}
	now := time.Now()
	if now.Sub(before) > maxReadTime {
		return nil, errors.New("reading the hardware clock took too long")
	}
	seconds, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64)
	if err != nil {
		return nil, err
	}
	state, err := unix.Adjtimex(&unix.Timex{})
	return &reading{
		hardware: time.Unix(seconds, 0), system: now.Round(0), running: now.Sub(start), synchronized: err == nil && state != unix.TIME_ERROR,
	}, nil
}

// hardwareUsesLocalTime reports whether the guest keeps its hardware clock in local time instead of
// UTC.
func hardwareUsesLocalTime() bool {
	settings, _ := os.ReadFile("/etc/adjtime") // the default is UTC
	return bytes.Contains(settings, []byte("LOCAL"))
}
