package measure

import (
	"fmt"
	"runtime"
)

// Machine returns the Go version and the number of cores.
func Machine() string { return fmt.Sprintf("%s, %d cores", runtime.Version(), runtime.NumCPU()) }
