package container

import (
	"os"
	"strconv"
	"strings"
)

// memoryEvents belongs to the cgroup in which package system limits all guests together. It does not count a guest
// that reaches its own limit. The memory controller of cgroup v1 has no such counter.
const memoryEvents = "/sys/fs/cgroup/infra-container/memory.events.local"

// MemoryShortages implements supervisor.MemorySharer.
func (*kind) MemoryShortages() int64 {
	events, _ := os.ReadFile(memoryEvents) // The first guest creates the group.
	return countShortages(string(events))
}

func countShortages(events string) (count int64) {
	for line := range strings.Lines(events) {
		if value, found := strings.CutPrefix(strings.TrimSpace(line), "oom "); found {
			count, _ = strconv.ParseInt(value, 10, 64) // The kernel writes a number.
		}
	}
	return count
}
