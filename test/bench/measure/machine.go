package measure

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// Machine returns the Go version, the number of cores and the load average. Call it
// before any benchmark starts, so that the load comes only from other programs.
func Machine() string {
	out := fmt.Sprintf("%s, %d cores", runtime.Version(), runtime.NumCPU())
	if data, err := os.ReadFile("/proc/loadavg"); err == nil { // only Linux has this file
		if load := strings.Fields(string(data)); len(load) > 0 {
			out += fmt.Sprintf(" (load %s before)", load[0])
		}
	}
	return out
}
