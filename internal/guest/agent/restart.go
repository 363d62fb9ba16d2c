//go:build linux

package agent

import (
	"bytes"
	"os"
	"strings"
)

// startID identifies this start of the guest. The ID stays the same if only the agent restarts. The
// kernel's boot ID alone would miss the restart of a sandbox or a pod, which have the boot ID
// of their host.
func startID() string {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // either part can be missing
	stat, _ := os.ReadFile("/proc/1/stat")
	const startTime = 19 // the index after the process name; see proc_pid_stat(5)
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	id := strings.TrimSpace(string(boot))
	if len(fields) > startTime {
		id += "/" + fields[startTime]
	}
	return id
}

// restarted stores the current startID in the instance, and reports whether the guest has
// restarted. After a restart, bootcmd has to run again. The caller holds the lock.
func (i *instance) restarted() (bool, error) {
	id := startID()
	if i.Version == firstRelease || i.Start == id {
		return false, nil
	}
	again := i.Start != ""
	i.Start = id
	return again, i.save()
}
