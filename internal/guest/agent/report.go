//go:build linux

package agent

import (
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/report"
)

// Confinement says what limits a guest's disk and memory.
type Confinement int

// These are the kinds of confinement.
const (
	// SharedHost means that the guest uses its host's disk and memory without a limit.
	SharedHost Confinement = iota
	VirtualMachine
	SystemContainer
	Pod
)

// killCounters has the file in which each kind of guest sees its kills for lack of memory.
var killCounters = map[Confinement]string{
	VirtualMachine: "/proc/vmstat", SystemContainer: guest.ContainerMemoryEvents, Pod: "/sys/fs/cgroup/memory.events",
}

func (c *Config) beginReports() *report.Collector {
	config := report.Config{State: c.State, Start: startID(), Kills: killCounters[c.Confinement]}
	if c.Confinement != SharedHost {
		config.Disk = c.State
	}
	return report.Begin(config)
}
