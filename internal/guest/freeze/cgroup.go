//go:build linux

package freeze

import (
	"slices"
	"strings"
)

const cgroupRoot = "/sys/fs/cgroup"

// frozen reports whether the process is in a frozen control group, as after `docker pause`. A fence
// also freezes any process that shares systemd's group. Such a process does not run, but it acts on
// SIGSTOP only when its group thaws.
func (p *process) frozen() bool { return inFrozenGroup(cgroupRoot, procFile(p.PID, "cgroup")) }

// inFrozenGroup interprets the lines of /proc/PID/cgroup. See cgroups(7).
func inFrozenGroup(root, groups string) bool {
	for line := range strings.Lines(groups) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		var frozen bool
		switch {
		case controllers == "":
			frozen = groupFileContains(root+group, "cgroup.events", "frozen 1") || groupFileContains(root+"/unified"+group, "cgroup.events", "frozen 1")
		case slices.Contains(strings.Split(controllers, ","), "freezer"):
			frozen = groupFileContains(root+"/"+controllers+group, "freezer.state", "FROZEN")
		}
		if frozen {
			return true
		}
	}
	return false
}
